import { deepEqual, equal, ok } from 'node:assert/strict';
import type { QueueConsumer, Delivery } from '../../port.ts';
import {
  type BrokerCase,
  TENANT,
  expectKind,
  expectTexts,
  fill,
  join,
  start,
  store,
  take,
  publish,
} from './harness.ts';
import { stopwatch } from './timers.ts';

const SMALL_BYTES = 20_000n;

export const queueCases: readonly BrokerCase[] = [
  {
    title: 'BRK-3: a full queue refuses new messages and keeps all that it holds',
    kills: 'fullDropsOldest',
    async run(harness) {
      const { broker, worker } = await start(harness, SMALL_BYTES);
      const stored = await fill(broker);
      ok(stored.length > 5 && stored.length < 20, 'bodies count against the budget');
      await expectKind('full', publish(broker, ''.padEnd(1000)));
      expectTexts(await take(worker), ...stored);
    },
  },
  {
    title: 'BRK-3: a full queue accepts messages again after acks have made room',
    kills: 'ackedStillCount',
    async run(harness) {
      const { broker, worker } = await start(harness, SMALL_BYTES);
      await fill(broker);
      await worker.ack(await take(worker, 2));
      await store(broker, 'again'.padEnd(1000, '.'));
    },
  },
  {
    title: 'BRK-3: a smaller budget drops nothing that is stored',
    kills: 'shrinkDrops',
    alsoFails: ['fullDropsOldest'],
    async run(harness) {
      const { broker, worker } = await start(harness, SMALL_BYTES);
      const stored = await fill(broker);
      await broker.openQueue(TENANT, SMALL_BYTES / 4n);
      await expectKind('full', publish(broker, 'more'.padEnd(1000, '.')));
      expectTexts(await take(worker), ...stored);
    },
  },
  {
    title: 'BRK-3: a larger budget lets a full queue accept messages again',
    kills: 'neverGrows',
    async run(harness) {
      const { broker } = await start(harness, SMALL_BYTES);
      await fill(broker);
      await broker.openQueue(TENANT, SMALL_BYTES * 2n);
      await store(broker, 'more'.padEnd(1000, '.'));
    },
  },
  {
    title: 'BRK-4: opening an existing queue keeps what it holds',
    kills: 'openingEmpties',
    async run(harness) {
      const { broker, worker } = await start(harness, SMALL_BYTES);
      await store(broker, 'kept');
      await (await harness.open()).openQueue(TENANT, SMALL_BYTES);
      expectTexts(await take(worker), 'kept');
      deepEqual([...(await broker.queues())], [TENANT]);
    },
  },
  {
    title: 'BRK-3: stats count what is stored, without what every durable consumer has acked',
    kills: 'statsCountAcked',
    async run(harness) {
      const { broker, worker } = await start(harness, SMALL_BYTES);
      for (const text of ['1', '2']) await store(broker, text.padEnd(1000, '.'));
      const both = await broker.stats(TENANT);
      const [first, second] = await take(worker);
      await worker.ack([second!]);
      const one = await broker.stats(TENANT);
      await worker.ack([first!]);
      const none = await broker.stats(TENANT);
      deepEqual([both.messages, one.messages, none.messages], [2n, 1n, 0n]);
      ok(both.bytes >= 2000n && one.bytes >= 1000n && both.bytes > one.bytes && none.bytes === 0n, 'bytes follow');
      deepEqual([none.bytesMax, none.deadLetters], [SMALL_BYTES, 0n]);
    },
  },
  {
    title: 'OPS-4: stats report the age of the oldest message that some durable consumer has not acked',
    kills: 'ageOfTheNewest',
    alsoFails: ['firstAckRemoves'],
    async run(harness) {
      const { broker, worker } = await start(harness);
      const audit = await join(broker, 'audit');
      const age = async () => (await broker.stats(TENANT)).oldestAgeMs;
      equal(await age(), 0);
      await store(broker, 'old');
      const gapMs = harness.isRealTime ? 200 : 1000;
      await harness.pass(gapMs);
      const sinceYoungMs = stopwatch(harness);
      await store(broker, 'young');
      const [old, young] = await takeInOrder(worker);
      ok((await age()) >= gapMs * 0.8, 'the oldest counts');
      await worker.ack([old!]);
      ok((await age()) >= gapMs * 0.8, 'one durable consumer has not acked it');
      const [oldForAudit, youngForAudit] = await takeInOrder(audit);
      await audit.ack([oldForAudit!]);
      ok((await age()) < sinceYoungMs() + gapMs * 0.8, 'every durable consumer has acked it');
      await worker.ack([young!]);
      await audit.ack([youngForAudit!]);
      equal(await age(), 0);
    },
  },
  {
    title: 'ING-6: queues that were not modified have no findings',
    kills: 'findsFaultWithAll',
    async run(harness) {
      const { broker } = await start(harness);
      await broker.openQueue('other', SMALL_BYTES);
      await (await harness.open()).openQueue('other', SMALL_BYTES * 2n);
      await store(broker, 'a');
      deepEqual(await broker.verifyQueues(), []);
    },
  },
];

/** Sorted, because another case checks the order. */
async function takeInOrder(consumer: QueueConsumer): Promise<Delivery[]> {
  return [...(await take(consumer))].sort((one, other) => Number(one.seq - other.seq));
}
