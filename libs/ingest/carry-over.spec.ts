import { announceErasure, announceIdReset, idResetsOf } from '@tidemark/broker';
import { Fault } from '@tidemark/kernel';
import { opIdOf } from '@tidemark/wire';
import { fixedTables, openTable } from './tables.ts';
import { IngestWorld } from './testing/world.ts';

const RETENTION_MS = 600_000;
const RECORD = '{"event_id":"a"}';

const withRetention = (retentionMs: number) =>
  new IngestWorld({ tables: fixedTables({ '0': [{ ...openTable('events'), retentionMs }] }) });

const restore = ({ broker, time }: IngestWorld) =>
  announceIdReset(broker, { base: BigInt(time.now()) * 1000n, atMs: time.now() });

test.each([0, RETENTION_MS])(
  'LIF-16: after each restore a record is accepted once more, with the op id that it had (retention %d)',
  async (retentionMs) => {
    const world = withRetention(retentionMs);
    const { headers } = await world.post(RECORD);
    for (let restores = 0; restores < 3; restores++) {
      // A record that is new now would get another op id.
      world.time.advance(RETENTION_MS - 1);
      await restore(world);
      expect(await world.post(RECORD)).toMatchObject({ headers, body: { ok: true } });
      expect(await world.post(RECORD)).toMatchObject({ headers, body: { duplicate: true } });
    }
    expect((await world.queuedKeys()).map((key) => opIdOf(key!))).toEqual(Array(4).fill(headers['Tidemark-Op']));
  },
);

test('LIF-16: a record keeps its op id across an erasure of its table long ago and two restores in a row', async () => {
  const world = withRetention(RETENTION_MS);
  await announceErasure(world.broker, { tenant: '0', table: 'events' });
  const { headers } = await world.post(RECORD);
  for (const ms of [RETENTION_MS - 2, 1]) {
    world.time.advance(ms);
    await restore(world);
  }
  expect(await world.post(RECORD)).toMatchObject({ headers, body: { ok: true } });
});

test('DDP-8: a record whose retention has ended is a new event after a restore too', async () => {
  const world = withRetention(RETENTION_MS);
  const before = await world.post(RECORD);
  world.time.advance(RETENTION_MS + 1000);
  await restore(world);
  const after = await world.post(RECORD);
  expect(after.body).toEqual({ ok: true });
  expect(after.headers).not.toEqual(before.headers);
});

test('LIF-16: a record whose earlier id cannot be looked up is refused, and can be posted again at once', async () => {
  const world = withRetention(RETENTION_MS);
  const { headers } = await world.post(RECORD);
  world.time.advance(RETENTION_MS - 1);
  await restore(world);
  const reserve = world.dedupe.reserve.bind(world.dedupe);
  let hasFailed = false;
  world.dedupe.reserve = async (keys, ...terms) => {
    if (hasFailed || keys[0]?.erasures !== 0n) return reserve(keys, ...terms);
    hasFailed = true;
    throw new Fault('unavailable', 'away');
  };
  expect((await world.post(RECORD)).status).toBe(503);
  expect(await world.post(RECORD)).toMatchObject({ headers, body: { ok: true } });
});

test('LIF-16: a relay that announces a known restore again, also an older one, changes nothing', async () => {
  const { broker } = withRetention(0);
  const announced = [];
  for (const base of [5n, 9n, 9n, 5n]) announced.push(await announceIdReset(broker, { base, atMs: 1 }));
  expect(announced).toEqual([true, true, false, false]);
  expect((await idResetsOf(broker)).map(({ base }) => base)).toEqual([9n, 5n]);
});
