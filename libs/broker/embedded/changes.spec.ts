import Sqlite from 'better-sqlite3';
import type { Broker, Delivery } from '../port.ts';
import { ACK_WAIT_MS, SpecQueue, TENANT, publish, textsOf } from '../testing/embedded/queue.ts';
import { ChangeWatch } from './changes.ts';
import { Deliveries } from './consume.ts';

const WORKER = { name: 'worker', ackWaitMs: ACK_WAIT_MS };
const WAIT_MS = 60_000;
/** The first poll for the changes of other processes has run by then. */
const POLL_MS = 2;

let queue: SpecQueue;
beforeEach(async () => (queue = await SpecQueue.make()));
afterEach(async () => {
  jest.restoreAllMocks();
  await queue.end();
});

/** Starts a fetch on each of fifty empty queues. */
async function fetchFromEmptyQueues(broker: Broker): Promise<Promise<readonly Delivery[]>[]> {
  const names = Array.from({ length: 50 }, (_, n) => `quiet${n}`);
  await Promise.all(names.map((name) => broker.openQueue(name, 1000n)));
  const consumers = await Promise.all(names.map((name) => broker.consume(name, WORKER)));
  return consumers.map((consumer) => consumer.fetch(1, WAIT_MS));
}

describe.each([
  ['the same connection', false],
  ['another connection', true],
])('beside fifty waiting fetches, on %s', (_, isOther) => {
  test('OPS-4: a publish wakes only the fetch of its queue, and the watch of the backlog', async () => {
    const { broker, worker } = await queue.start();
    const sender = isOther ? await queue.open() : broker;
    void (await fetchFromEmptyQueues(broker));
    const onMessage = jest.fn();
    broker.watchBacklog(WORKER, onMessage);
    const fetching = worker.fetch(1, WAIT_MS);
    const look = jest.spyOn(Deliveries.prototype, 'look');
    await publish(sender, 'a');
    if (isOther) await queue.pass(POLL_MS);
    expect(textsOf(await fetching)).toEqual(['a']);
    expect(look.mock.calls.map(([{ queueName }]) => queueName)).toEqual([TENANT]);
    expect(onMessage).toHaveBeenCalledWith(TENANT);
  });

  test('BRK-5: a nak ends a wait at once', async () => {
    const { broker, worker } = await queue.start();
    const holder = isOther ? (await queue.start()).worker : worker;
    await publish(broker, 'a');
    const held = await holder.fetch(1, 0);
    void (await fetchFromEmptyQueues(broker));
    const fetching = worker.fetch(1, WAIT_MS);
    await holder.nak(held, 0);
    if (isOther) await queue.pass(POLL_MS);
    expect(textsOf(await fetching)).toEqual(['a']);
  });
});

test('OPS-4: closing the broker ends the waits on all queues', async () => {
  const broker = await queue.open();
  const fetches = await fetchFromEmptyQueues(broker);
  await broker.close();
  expect((await Promise.all(fetches)).flat()).toEqual([]);
});

test.each([
  ['the queues', () => new Sqlite(queue.file).exec('DROP TABLE queues').close()],
  [
    'the data version',
    () =>
      jest.spyOn(ChangeWatch.prototype, 'state').mockImplementation(() => {
        throw new Error('disk I/O error');
      }),
  ],
])('OPS-4: an error in reading %s ends the waits on all queues', async (_, breakReads) => {
  const results = Promise.allSettled(await fetchFromEmptyQueues(await queue.open()));
  breakReads();
  await queue.pass(POLL_MS);
  expect((await results).map(({ status }) => status)).toEqual(Array(50).fill('rejected'));
});
