import { ManualTime } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { headers } from 'nats';
import { SpecBroker, TENANT, TOPIC, drain, operatorOf, publish } from '../testing/jetstream/broker.ts';
import { cutProxy } from '../testing/jetstream/proxy.ts';
import { NoResponse } from './errors.ts';
import { escapeKey, keyOf, unescapeKey } from './publish.ts';
import { type Queue, Queues } from './queues.ts';

const natsTest = serverTests('nats');
const FULL = { error: { code: 503, err_code: 10077, description: 'maximum bytes exceeded' }, seq: 0 };

let spec: SpecBroker;
afterEach(() => spec?.end());

test.each(['0123abcdef', 'a b', ' a', 'a ', '%', '%41', 'a\r\nNats-Rollup: all', 'nul\0', 'schlüssel 🙂', '\u007f'])(
  'SEC-2: key %j is escaped to one line of printable characters, and back',
  (key) => {
    expect(escapeKey(key)).toMatch(/^[\x21-\x7e]+$/);
    expect(unescapeKey(escapeKey(key))).toBe(key);
  },
);

test('BRK-2: keys that Tidemark generates are not changed by escaping', () => {
  expect(escapeKey('9f86d081884c7d659a2feaa0c55ad015')).toBe('9f86d081884c7d659a2feaa0c55ad015');
});

test('BRK-2: a message of other software has its id as the key, or none', () => {
  const foreign = headers();
  expect([keyOf(undefined), keyOf(foreign)]).toEqual([null, null]);
  foreign.set('Nats-Msg-Id', '100%');
  expect(keyOf(foreign)).toBe('100%');
});

describe('with the leader of an old cluster, which keeps the id of a message that it refused', () => {
  const ANSWERS_TO_REPEATS = {
    '2.10': { seq: 0, duplicate: true },
    '2.11': { error: { code: 409, err_code: 10158, description: 'duplicate message id is in process' }, seq: 0 },
  };

  for (const [version, toRepeats] of Object.entries(ANSWERS_TO_REPEATS))
    natsTest(`BRK-2: a refused key is unavailable on ${version}, never stored or a duplicate`, async ({ endpoint }) => {
      spec = new SpecBroker(endpoint, { patienceMs: 400 });
      const stream = `${spec.prefix}_INGEST_${TENANT}`;
      // There is no stream on the subject, so this subscription answers in its place.
      await using leader = await operatorOf(endpoint);
      let answers = 0;
      leader.connection.subscribe(`${spec.prefix}.ingest.>`, {
        callback: (_error, message) =>
          void message.respond(JSON.stringify({ stream, ...(answers++ === 0 ? FULL : toRepeats) })),
      });
      await leader.connection.flush();
      const broker = await spec.open();
      expect(await publish(broker, 'a', 'key')).toMatchObject({ kind: 'full' });
      expect(await publish(broker, 'a', 'key')).toMatchObject({ kind: 'unavailable' });
      expect(answers).toBeGreaterThan(1);
    });
});

natsTest('BRK-4: a full queue is no definite refusal after a copy that may still be stored', async ({ endpoint }) => {
  spec = new SpecBroker(endpoint);
  const stream = `${spec.prefix}_INGEST_${TENANT}`;
  const responses = [{ seq: 0, duplicate: true }];
  await using leader = await operatorOf(endpoint);
  leader.connection.subscribe(`${spec.prefix}.ingest.>`, {
    callback: (_error, message) => void message.respond(JSON.stringify({ stream, ...(responses.shift() ?? FULL) })),
  });
  await leader.connection.flush();
  expect(await publish(await spec.open(), 'a', 'key')).toMatchObject({ kind: 'unavailable' });
});

natsTest(
  'BRK-4: a queue that does not respond is not called missing unless the server says so',
  async ({ endpoint }) => {
    spec = new SpecBroker(endpoint, { patienceMs: 1 });
    const broker = await spec.open();
    const find = jest.spyOn(Queues.prototype, 'find');
    find.mockRejectedValueOnce(new NoResponse('no leader'));
    expect(await publish(broker, 'a')).toMatchObject({ kind: 'unavailable' });
    find.mockResolvedValueOnce({} as Queue);
    expect(await publish(broker, 'a')).toMatchObject({ kind: 'unavailable' });
    expect(await publish(broker, 'a')).toMatchObject({ kind: 'full' });
  },
);

natsTest(
  "BRK-4: a message is not stored in another stream that has taken the queue's subject",
  async ({ endpoint }) => {
    spec = new SpecBroker(endpoint);
    await using operator = await operatorOf(endpoint);
    await operator.streams.add({ name: spec.prefix, subjects: [`${spec.prefix}.ingest.>`] });
    expect(await publish(await spec.open(), 'a')).toMatchObject({ kind: 'unknown' });
    expect((await operator.streams.info(spec.prefix)).state.messages).toBe(0);
  },
);

for (const [why, waitMs, isSound] of [
  ['took too long', 3000, true],
  ['has failed', 0, false],
] as const)
  natsTest(`ING-3: a publish is not sent again after an earlier one that ${why}`, async (nats) => {
    await using proxy = await cutProxy(nats.endpoint);
    const clock = new ManualTime();
    spec = new SpecBroker(proxy.endpoint, { patienceMs: 3000, clock });
    const { broker, worker } = await spec.start();
    await publish(broker, 'before');
    proxy.loseRequests();
    const earlier = async () => {
      clock.advance(waitMs);
      return isSound;
    };
    expect(await broker.publish(TOPIC, Buffer.from('late'), { earlier })).toMatchObject({ kind: 'unavailable' });
    expect(await drain(worker)).toEqual(['before']);
  });
