import * as fc from 'fast-check';
import type { Delivery } from '../port.ts';
import { Deliveries, runsOf } from './consume.ts';
import { ACK_WAIT_MS, SpecQueue, TENANT, drain, publish, publishAll, textsOf } from '../testing/embedded/queue.ts';

let queue: SpecQueue;
beforeEach(async () => (queue = await SpecQueue.make()));
afterEach(() => queue.end());

test('OPS-4: at most ten thousand deliveries are unacked; an ack lets a waiting fetch continue', async () => {
  const { broker, worker } = await queue.start();
  await publishAll(broker, 10_010);
  const deliveries: Delivery[] = [];
  for (let fetch = 0; fetch < 11; fetch++) deliveries.push(...(await worker.fetch(1000, 0)));
  expect(deliveries).toHaveLength(10_000);
  expect(await worker.pending()).toBe(10_010n);
  const fetching = worker.fetch(1000, 60_000);
  await queue.pass(200);
  await worker.ack(deliveries.slice(0, 4));
  await queue.pass(200);
  expect(textsOf(await fetching)).toEqual(['10000', '10001', '10002', '10003']);
});

test('OPS-4: a fetch returns at most sixteen megabytes of bodies, and at least one body', async () => {
  const { broker, worker } = await queue.start({ bodyBytesMax: 20_000_000 });
  for (const megabytes of [17, 9, 9, 6]) await publish(broker, ''.padEnd(megabytes * 1_000_000));
  const counts: number[] = [];
  for (let fetch = 0; fetch < 4; fetch++) counts.push((await worker.fetch(10, 0)).length);
  expect(counts).toEqual([1, 1, 2, 0]);
});

test('OPS-4: closing a consumer ends its own fetch, and does not wake others', async () => {
  const { broker, worker } = await queue.start();
  const other = await broker.consume(TENANT, { name: 'other', ackWaitMs: ACK_WAIT_MS });
  const fetching = [worker.fetch(1, 1000), other.fetch(1, 60_000)];
  const look = jest.spyOn(Deliveries.prototype, 'look');
  await other.close();
  expect(await fetching[1]).toEqual([]);
  expect(look).not.toHaveBeenCalled();
  look.mockRestore();
  await queue.pass(1000);
  expect(await fetching[0]).toEqual([]);
});

test('BRK-5: redeliveries come before new messages, all in queue order', async () => {
  const { broker, worker } = await queue.start();
  await publishAll(broker, 4);
  const deliveries = await worker.fetch(3, 0);
  await worker.nak([deliveries[2]!, deliveries[0]!], 0);
  const again = await worker.fetch(10, 0);
  expect(again.map(({ body, attempt }) => [Buffer.from(body).toString(), attempt])).toEqual([
    ['0', 2],
    ['2', 2],
    ['3', 1],
  ]);
});

test('BRK-5: a nak has no effect if the message was delivered again meanwhile', async () => {
  const { broker, worker } = await queue.start();
  await publish(broker, 'a');
  const stale = await worker.fetch(1, 0);
  await queue.pass(ACK_WAIT_MS);
  expect(await worker.fetch(1, 0)).toHaveLength(1);
  await worker.nak(stale, 0);
  expect(await worker.fetch(1, 0)).toEqual([]);
});

test('BRK-5: acks in any order and grouping leave nothing behind', async () => {
  const { broker, worker } = await queue.start();
  await publishAll(broker, 300);
  const deliveries = await worker.fetch(300, 0);
  const groups = [2, 0, 1].map((rest) => deliveries.filter((_, at) => at % 3 === rest).reverse());
  await Promise.all(groups.map((group) => worker.ack(group)));
  expect(await broker.stats(TENANT)).toMatchObject({ messages: 0n, bytes: 0n });
  expect(await worker.pending()).toBe(0n);
});

test('BRK-5: messages for a durable name that stopped stay, count as pending, and fill the queue', async () => {
  const { broker, worker } = await queue.start({}, 100_000n);
  const stopped = await broker.consume(TENANT, { name: 'stopped', ackWaitMs: ACK_WAIT_MS });
  let stored = 0n;
  while ((await publish(broker, ''.padEnd(1000))).kind === 'stored') stored++;
  expect(await drain(worker)).toHaveLength(Number(stored));
  expect((await publish(broker, ''.padEnd(1000))).kind).toBe('full');
  expect([await worker.pending(), await stopped.pending()]).toEqual([0n, stored]);
});

test('BRK-5: a delivery of another queue cannot be acked', async () => {
  const { broker, worker } = await queue.start();
  await broker.openQueue('other', 1_000_000n);
  await broker.publish({ queueName: 'other', table: 'clicks' }, Buffer.from('a'));
  const other = await broker.consume('other', { name: 'worker', ackWaitMs: ACK_WAIT_MS });
  const deliveries = await other.fetch(1, 0);
  await expect(worker.ack(deliveries)).rejects.toThrow('a delivery of this queue');
});

test('BRK-5: a fetch of at most 0 messages returns none and blocks nothing', async () => {
  const { broker, worker } = await queue.start();
  await publish(broker, 'a');
  expect(await worker.fetch(0, 0)).toEqual([]);
  expect((await publish(broker, 'b')).kind).toBe('stored');
  expect(await drain(worker)).toEqual(['a', 'b']);
});

test('BRK-5: fractions of milliseconds and infinite counts are accepted', async () => {
  const { broker } = await queue.start();
  const worker = await broker.consume(TENANT, { name: 'fractional', ackWaitMs: 1000.5 });
  await publish(broker, 'a');
  await worker.nak(await worker.fetch(Infinity, 0.5), 10.25);
  await queue.pass(11);
  expect(textsOf(await worker.fetch(0.5 + 0.5, 0))).toEqual(['a']);
  expect(await broker.acquireLease('intake', 'a', 333.3)).not.toBeNull();
});

test('ING-9: a budget below zero or beyond 64 bits is refused, and one of 0 makes every publish full', async () => {
  const { broker } = await queue.start();
  for (const bytesMax of [-1n, 1n << 63n])
    await expect(broker.openQueue('b', bytesMax)).rejects.toMatchObject({ code: 'invalid' });
  await broker.openQueue(TENANT, 0n);
  expect((await publish(broker, '')).kind).toBe('full');
  expect(await broker.removeDeadLetter(TENANT, 1n << 80n)).toBe(false);
  expect(await broker.deadLetters(TENANT, 1n << 80n, 1)).toEqual([]);
});

test('BRK-5: runs contain the same numbers in order, and are as few as possible', async () => {
  await fc.assert(
    fc.property(fc.array(fc.bigInt({ min: 0n, max: 60n })), (numbers) => {
      const runs = runsOf(numbers);
      const held = runs.flatMap(({ from, to }) =>
        Array.from({ length: Number(to - from) + 1 }, (_, n) => from + BigInt(n)),
      );
      expect(held).toEqual([...new Set(numbers)].sort((a, b) => Number(a - b)));
      runs.slice(1).forEach(({ from }, at) => expect(from).toBeGreaterThan(runs[at]!.to + 1n));
    }),
  );
});
