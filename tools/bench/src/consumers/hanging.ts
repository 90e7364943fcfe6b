import { strict as assert } from 'node:assert';
import { figure } from '../measure/report.ts';
import { Receiver } from './receiver.ts';
import { inTurns, type Part, settingsOf, until, withSite } from './site.ts';
import { backlog } from './speeds.ts';

const HANGING = 100;
/** So a batch of each is as large as a batch gets. */
const VALUE_BYTES = 10_000;

/**
 * A webhook beside a hundred whose receiver never answers, against one that is alone. Then the backlog of the hanging
 * ones grows, which must not show in the memory of the relay.
 */
export const hangingReceivers: Part = async (quick) => {
  const receiver = await Receiver.start();
  const timed = { name: 'timed', stream: 's', url: receiver.url };
  const url = `${receiver.url}/hang`;
  const hanging = Array.from({ length: HANGING }, (_, nth) => ({ name: `hang-${nth}`, stream: 'stuck', url }));
  const [ops, stuckOps] = quick ? [10_000, 2000] : [50_000, 10_000];
  const settings = await settingsOf('SQLite');
  return withSite(settings, [timed, ...hanging], async (crowded) => {
    await crowded.fill('stuck', stuckOps, VALUE_BYTES);
    await until('all requests to hang', () => receiver.hanging >= HANGING);
    const beside = await backlog(crowded, receiver, ops);
    const { ratio, workMs, yardstickMs } = await withSite(settings, [timed], async (alone) =>
      inTurns(quick ? 3 : 9, beside.once, (await backlog(alone, receiver, ops)).once),
    );
    const beforeMib = crowded.relay.memory();
    await crowded.fill('stuck', 2 * stuckOps, VALUE_BYTES);
    const afterMib = crowded.relay.memory();
    const addedMib = (2 * stuckOps * VALUE_BYTES) / 2 ** 20;
    for (const { stream, name } of hanging) assert.equal((await crowded.ask('GET', stream, name)).cursor, 0);
    return [
      {
        what: `speed of a webhook beside ${HANGING} that hang, against alone`,
        value: 1 / ratio,
        from: `${figure(workMs)} and ${figure(yardstickMs)} ms for ${figure(ops)} ops`,
      },
      {
        what: 'memory of the relay after their backlog has tripled, against before',
        value: afterMib / beforeMib,
        from: `${figure(afterMib)} and ${figure(beforeMib)} MiB, with ${figure(addedMib)} MiB more for each to send`,
      },
    ];
  }).finally(() => receiver.close());
};
