import { anOp, readAll } from '@tidemark/op-store/testing';
import { Rig, rulesOf } from '../testing/rig.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';
import { StreamCut } from './cut.ts';

const events = Array.from({ length: 3000 }, (_, nth) => anOp({ domain: 'event', opId: `e${nth}` }));

test.each(['archive', 'delete'])('PAK-1: a cut that is behind appends can %s many packs in one step', async (then) => {
  const rig = await new Rig(sqlitePlace()).open();
  const { segmentOps: _segment, partOps: _part, ...parts } = rig.parts;
  if (parts.lifetime.kind === 'transactional') await parts.lifetime.pace!('cut');
  for (const stream of ['s', 'other']) await rig.log.append(stream, events);
  const steps: number[] = [];
  const metrics = { cut: (_how: string, ops: number) => steps.push(ops) };
  const cut = new StreamCut({ ...parts, metrics }, 's', 3000n, rulesOf({ age: '1s', then })[0]!);
  await cut.note();
  // No pause is long enough to end the backlog.
  for (const ms of [600, 600]) {
    rig.time.advance(ms);
    if (parts.lifetime.kind === 'transactional') await parts.lifetime.pace!('cut');
  }
  await cut.note();
  await cut.run(async () => true);
  expect([steps, await rig.findings()]).toEqual([[2999], []]);
  expect(await rig.log.append('s', [events[7]!])).toEqual([{ kind: 'existing', seq: 8n }]);
  if (then === 'archive') expect((await readAll(rig.log, 's', 1000)).map(({ op }) => op)).toEqual(events);
});
