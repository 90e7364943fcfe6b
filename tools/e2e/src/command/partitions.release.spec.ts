import { setTimeout as wait } from 'node:timers/promises';
import { INTAKE_CONSUMER } from '@tidemark/broker';
import { connectEmbeddedBroker } from '@tidemark/broker/embedded';
import { SeededRandom } from '@tidemark/kernel/testing';
import { idempotencyKey, partitionOfKey } from '@tidemark/wire';
import { Deployment } from '../testing/deployment.ts';
import { startServers } from '../testing/servers.ts';
import { createStore } from '../testing/stores.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';

jest.setTimeout(180_000);

let site: Deployment;

const run = (line: string) => site.run(...line.split(' '));
const lines = async (line: string) => (await site.tidemark(...line.split(' '))).split('\n').slice(0, -1);
const lag = async () => (await site.get<{ lag: number }>('relay', '/v1/streams/0.calls/consumers/billing')).lag;

async function send(table: string, count: number): Promise<void> {
  site.write('events.ndjson', Array.from({ length: count }, (_, nth) => `{"event_id":"e${nth}"}\n`).join(''));
  await lines(`ingest events.ndjson --table ${table} --wait`);
}

/** Leaves the event in its queue, and the services stopped. */
async function enqueue(event_id: string): Promise<void> {
  await site.stop();
  await site.start(['ingest']);
  await site.post('ingest', '/v1/ingest?table=calls', { body: { event_id } });
  await site.stop();
}

async function makeDeadLetter(id: string): Promise<void> {
  await enqueue(id);
  const clock = { now: () => Date.now(), monotonic: () => performance.now() };
  const sleeper = { sleep: (ms: number, signal?: AbortSignal) => wait(ms, undefined, { signal }).catch(() => {}) };
  const parts = { clock, sleeper, random: new SeededRandom(1) };
  const broker = await connectEmbeddedBroker({ folder: `${site.folder}/data/queue`, ...parts });
  const queue = partitionOfKey('0.calls', idempotencyKey('0', 'calls', id), 12);
  const consumer = await broker.consume(queue, { name: INTAKE_CONSUMER, ackWaitMs: 30_000 });
  const events = await consumer.fetch(1, 0);
  await consumer.deadLetter(events[0]!, 'refused');
  await consumer.ack(events);
  await broker.close();
}

/** `calls` has 3 events from before its split and 17 later ones. `fresh` begins with partitions. */
beforeAll(async () => {
  await buildServices();
  site = new Deployment(await startServers(), root);
  site.write('tables/0/tables/calls.json', {});
  site.write('tables/0/tables/fresh.json', { partitions: 2 });
  site.set({ TIDEMARK_DATA: `${site.folder}/data`, TIDEMARK_TABLES_DIR: `${site.folder}/tables` });
  await site.start();
  await send('calls', 3);
  await lines('consumers create 0.calls billing --from head');
  await site.stop();
  site.write('tables/0/tables/calls.json', { partitions: 12 });
  await site.start();
  await send('calls', 20);
  await send('fresh', 5);
});
afterAll(() => site.remove().finally(() => site.servers.stop()));

test('PAR-6: pull, tail and verify cover the partitions, and a pull with a cursor fails at the split', async () => {
  expect(new Set(await lines('pull 0.calls')).size).toBe(20);
  expect(await run('pull 0.fresh')).toMatchObject({ code: 0, stderr: '5 ops of 0.fresh and its partitions\n' });
  expect(await lines('tail 0.calls --limit 19')).toHaveLength(19);
  expect(await run('pull 0.calls --since 3')).toMatchObject({ code: 1, stderr: expect.stringContaining('~1of12') });
  expect((await lines('log verify 0.fresh')).filter((line) => line.startsWith('0.fresh~'))).toHaveLength(2);
});

test('PAR-7: a consumer moves in all streams', async () => {
  expect(await lag()).toBe(17);
  for (const [to, left] of [
    ['0', 20],
    ['head', 0],
    ['1', 2],
    ['2020-01-01T00:00Z', 20],
    [new Date().toISOString(), 0],
  ]) {
    await lines(`consumers move 0.calls billing ${to}`);
    expect(await lag()).toBe(left);
  }
});

test("PAR-1: a partition's dead letter stops a move, and is stored once if it is replayed after an erasure", async () => {
  await makeDeadLetter('e20');
  await createStore(site, 'postgres');
  expect(await run('log move postgres --finish')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('dead letter'),
  });
  await site.start();
  await fetch(`http://${site.env.RELAY_ADDR}/v1/streams/0.calls`, { method: 'DELETE' });
  await lines('dlq replay all');
  expect(await lines('pull 0.calls')).toHaveLength(1);
  await send('calls', 21);
  expect(await lines('pull 0.calls')).toHaveLength(21);
});

test.each(['calls', 'fresh'])('PAR-8: erase removes the events, documents and ids of %s', async (table) => {
  await lines(`erase ${table} --yes`);
  await lines(`erase ${table} --documents-only`);
  expect([await lines(`pull 0.${table}`), await lines(`documents 0.${table} --json`)]).toEqual([[], []]);
  await send(table, 6);
  expect(await lines(`documents 0.${table} --json`)).toHaveLength(6);
});

test.each([
  ['postgres', 7],
  ['dynamodb', 8],
] as const)('PAR-1: a move to %s keeps layout, ids, cursors and queued events', async (store, events) => {
  await createStore(site, store);
  await enqueue(store);
  const moved = JSON.parse((await lines(`log move ${store} --finish --forget-ids --json`)).at(-1)!);
  expect(moved.ids).toBe(6 + events);
  site.set(moved.settings);
  await site.start();
  expect([(await lines('pull 0.calls')).length, await lag()]).toEqual([events, events]);
  await lines('log verify');
});
