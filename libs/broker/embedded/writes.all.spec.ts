import { spawnSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { committedTransactions } from '@tidemark/driver/sqlite/testing';
import { skipped } from '@tidemark/tools-services/testing';
import Sqlite from 'better-sqlite3';
import type { Broker, PublishOutcome } from '../port.ts';
import {
  ACK_WAIT_MS,
  SpecQueue,
  TENANT,
  TOPIC,
  drain,
  publish,
  publishAll,
  textsOf,
} from '../testing/embedded/queue.ts';

let queue: SpecQueue;
beforeEach(async () => (queue = await SpecQueue.make()));
afterEach(() => queue.end());

test('BRK-4: 256 concurrent publishes are one transaction, so one fsync', async () => {
  const { broker } = await queue.start();
  const before = committedTransactions(queue.file);
  const outcomes = await publishAll(broker, 256);
  expect(new Set(outcomes.map(({ kind }) => kind))).toEqual(new Set(['stored']));
  expect(committedTransactions(queue.file) - before).toBe(1);
});

test('BRK-4: publishes that are awaited one by one are one transaction each', async () => {
  const { broker } = await queue.start();
  const before = committedTransactions(queue.file);
  for (let n = 0; n < 5; n++) await publish(broker, `${n}`);
  expect(committedTransactions(queue.file) - before).toBe(5);
});

test('BRK-2: a window of repeats writes nothing', async () => {
  const { broker } = await queue.start();
  await publish(broker, 'a', 'key');
  const before = committedTransactions(queue.file);
  const outcomes = await Promise.all([publish(broker, 'a', 'key'), publish(broker, 'a', 'key')]);
  expect(outcomes.map(({ kind }) => kind)).toEqual(['duplicate', 'duplicate']);
  expect(committedTransactions(queue.file) - before).toBe(0);
});

test('ING-2: each publish of a transaction has its own outcome', async () => {
  const { broker, worker } = await queue.start({ bodyBytesMax: 1000 }, 1500n);
  const outcomes = await Promise.all([
    publish(broker, 'a', 'key'),
    publish(broker, 'a again', 'key'),
    publish(broker, ''.padEnd(1001)),
    broker.publish({ ...TOPIC, queueName: 'nobody' }, Buffer.from('b')),
    publish(broker, ''.padEnd(1000)),
    publish(broker, ''.padEnd(1000)),
    publish(broker, 'c'),
  ]);
  const kinds = ['stored', 'duplicate', 'too_large', 'full', 'stored', 'full', 'stored'];
  expect(outcomes.map(({ kind }) => kind)).toEqual(kinds);
  expect(await drain(worker)).toEqual(['a', ''.padEnd(1000), 'c']);
});

test('OPS-4: a transaction has at most a thousand writes or eight megabytes, and the rest waits for the next', async () => {
  const { broker, worker } = await queue.start();
  // An open reader keeps the log from being restarted, so that its transactions can be counted.
  const reader = new Sqlite(queue.file);
  reader.exec('BEGIN; SELECT * FROM queues');
  const before = committedTransactions(queue.file);
  await publishAll(broker, 2500);
  expect(committedTransactions(queue.file) - before).toBe(3);
  await publishAll(broker, 20, () => ''.padEnd(1_000_000));
  expect(committedTransactions(queue.file) - before).toBe(3 + 3);
  reader.close();
  expect((await drain(worker)).slice(0, 2500)).toEqual(Array.from({ length: 2500 }, (_, n) => `${n}`));
});

test('BRK-4: a publish waits while another process writes', async () => {
  const { broker } = await queue.start();
  const other = new Sqlite(queue.file);
  other.exec('BEGIN IMMEDIATE');
  const publishing = publish(broker, 'a');
  await queue.pass(300);
  other.exec('COMMIT');
  await queue.pass(300);
  expect((await publishing).kind).toBe('stored');
  other.close();
});

test('OPS-6: if another process writes for more than five seconds, a publish is unavailable and an ack a fault', async () => {
  const { broker, worker } = await queue.start();
  await publish(broker, 'a');
  const deliveries = await worker.fetch(1, 0);
  const other = new Sqlite(queue.file);
  other.exec('BEGIN IMMEDIATE');
  const acking = expect(worker.ack(deliveries)).rejects.toMatchObject({ code: 'unavailable', outcome: 'not-done' });
  const publishing = publish(broker, 'b');
  await queue.pass(5500);
  expect(await publishing).toEqual({ kind: 'unavailable', detail: expect.stringContaining('SQLITE_BUSY') });
  await acking;
  other.exec('COMMIT');
  other.close();
  expect((await broker.stats(TENANT)).messages).toBe(1n);
});

test('BRK-4: closing waits for pending writes', async () => {
  const { broker } = await queue.start();
  const publishing = publishAll(broker, 10);
  await broker.close();
  expect(new Set((await publishing).map(({ kind }) => kind))).toEqual(new Set(['stored']));
  const { worker } = await queue.start();
  expect(await drain(worker)).toHaveLength(10);
});

const HOUR_MS = 3_600_000;

test('BRK-5: a wall clock that is set back by an hour does not delay a redelivery', async () => {
  const { broker, worker } = await queue.start();
  await publish(broker, 'a');
  await worker.fetch(1, 0);
  queue.time.jumpWall(-HOUR_MS);
  // No process writes meanwhile, so the fetch itself has to notice.
  const fetching = worker.fetch(1, 2 * ACK_WAIT_MS);
  await queue.pass(ACK_WAIT_MS + 2000);
  expect(textsOf(await fetching)).toEqual(['a']);
});

test('BRK-2: a wall clock that is set back by an hour does not extend the window for any process', async () => {
  const { broker } = await queue.start();
  const other = await queue.open();
  await publish(broker, 'a', 'key');
  queue.time.jumpWall(-HOUR_MS);
  expect((await publish(other, 'a', 'key')).kind).toBe('duplicate');
  await queue.pass(broker.duplicateWindowMs + 2000);
  expect((await publish(broker, 'a', 'key')).kind).toBe('stored');
});

test('BRK-5: a wall clock that is set back by an hour does not extend a lease', async () => {
  const broker = await queue.open();
  await broker.acquireLease('intake', 'a', 10_000);
  queue.time.jumpWall(-HOUR_MS);
  expect(await broker.acquireLease('intake', 'b', 10_000)).toBeNull();
  await queue.pass(12_000);
  expect(await broker.acquireLease('intake', 'b', 10_000)).not.toBeNull();
});

test('BRK-2: small steps of the wall clock back and forth do not expire a key early', async () => {
  const { broker } = await queue.start();
  await publish(broker, 'a', 'key');
  for (let step = 0; step < 100; step++) {
    queue.time.jumpWall(step % 2 === 0 ? -900 : 900);
    expect((await publish(broker, 'a', 'key')).kind).toBe('duplicate');
  }
  await queue.pass(broker.duplicateWindowMs - 2000);
  expect((await publish(broker, 'a', 'key')).kind).toBe('duplicate');
});

test('BRK-5: a lease, an ack wait and a window are exact to the millisecond', async () => {
  const { broker, worker } = await queue.start({ duplicateWindowMs: 5000 });
  await publish(broker, 'a', 'key');
  await worker.fetch(1, 0);
  await broker.acquireLease('intake', 'a', 5000);
  await queue.pass(4999);
  expect((await publish(broker, 'a', 'key')).kind).toBe('duplicate');
  expect(await broker.acquireLease('intake', 'b', 5000)).toBeNull();
  await queue.pass(1);
  expect((await publish(broker, 'a', 'key')).kind).toBe('stored');
  expect(await broker.acquireLease('intake', 'b', 5000)).not.toBeNull();
  await worker.fetch(1, 0);
  await queue.pass(ACK_WAIT_MS - 5001);
  expect(await worker.fetch(1, 0)).toEqual([]);
  await queue.pass(1);
  expect(textsOf(await worker.fetch(1, 0))).toEqual(['a']);
});

const KILOBYTE = ''.padEnd(1000, '.');

test('OPS-6: a file at its limit refuses publishes as full, keeps its messages, and accepts more after acks', async () => {
  const { broker, worker } = await queue.start({ fileBytesMax: 300_000 });
  const { stored, end } = await fill(broker);
  expect(end).toEqual({ kind: 'full', detail: expect.stringContaining('no space is left') });
  expect(await drain(worker)).toEqual(stored);
  expect((await publish(broker, 'again')).kind).toBe('stored');
  expect(await drain(worker)).toEqual(['again']);
});

test('OPS-6: on a full disk publishes are full and acks disk_full, and both work again once there is space', async () => {
  const folder = join(queue.folder, 'small');
  if (!mountSmallDisk(folder)) return skipped('a queue on a full disk', 'no right to mount a small disk');
  try {
    const ballast = join(folder, 'ballast');
    writeFileSync(ballast, Buffer.alloc(400_000));
    const { broker, worker } = await queue.start({ folder });
    const { stored, end } = await fill(broker);
    expect(end).toEqual({ kind: 'full', detail: expect.stringContaining('no space is left') });
    await expect(drain(worker)).rejects.toMatchObject({ code: 'disk_full', outcome: 'not-done' });
    rmSync(ballast);
    expect((await publish(broker, 'again')).kind).toBe('stored');
    await queue.pass(ACK_WAIT_MS);
    expect(await drain(worker)).toEqual([...stored, 'again']);
  } finally {
    spawnSync('umount', ['--lazy', folder]);
  }
});

function mountSmallDisk(folder: string): boolean {
  mkdirSync(folder);
  return spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=1500k', 'tmpfs', folder]).status === 0;
}

async function fill(broker: Broker): Promise<{ stored: string[]; end: PublishOutcome }> {
  const stored: string[] = [];
  for (;;) {
    const text = `${stored.length} ${KILOBYTE}`;
    const end = await publish(broker, text);
    if (end.kind !== 'stored') return { stored, end };
    stored.push(text);
  }
}
