import { deepEqual, equal, rejects } from 'node:assert/strict';
import { PublishChain } from '../../chain.ts';
import {
  type BrokerCase,
  type BrokerHarness,
  QUEUE_BYTES,
  TENANT,
  TOPIC,
  drain,
  expectKind,
  expectTexts,
  fill,
  join,
  start,
  store,
  take,
  publish,
  textOf,
} from './harness.ts';
import { ShortTimer, passPart, within } from './timers.ts';

const ODD_TENANTS = ['a.b', 'x *>', '%2F', 'Ünï', '🙂', 'nul\0l', "q'uote", '../up', 'INGEST_0'];
const ODD_TABLES = ['', 'a\0b', 'a\0c', '.', '*.>', '%', '%2E', '🙂', 'é', 'e\u0301'];

export const publishCases: readonly BrokerCase[] = [
  {
    title: 'BRK-1: unusual names of tenants and tables are preserved',
    kills: 'cutsTableAtNul',
    async run(harness) {
      const broker = await harness.open();
      for (const tenant of ODD_TENANTS) {
        await broker.openQueue(tenant, QUEUE_BYTES);
        const worker = await join(broker, 'worker', tenant);
        for (const table of ODD_TABLES) await store(broker, table, undefined, { queueName: tenant, table });
        const deliveries = await take(worker);
        deepEqual(
          new Set(deliveries.map(({ topic }) => `${topic.queueName}/${topic.table}`)),
          new Set(ODD_TABLES.map((table) => `${tenant}/${table}`)),
        );
        for (const delivery of deliveries) equal(textOf(delivery), delivery.topic.table);
      }
    },
  },
  {
    title: 'BRK-1: a body is preserved byte for byte, also an empty one',
    kills: 'bodyAsText',
    async run(harness) {
      const { broker, worker } = await start(harness);
      const bodies = [Uint8Array.from({ length: 256 }, (_, byte) => byte), new Uint8Array(0)];
      for (const body of bodies) equal((await broker.publish(TOPIC, body)).kind, 'stored');
      const came = (await take(worker)).map(({ body }) => [...body]);
      deepEqual(
        came.sort((a, b) => b.length - a.length),
        bodies.map((body) => [...body]),
      );
    },
  },
  {
    title: 'BRK-1: a topic without a tenant is refused, not assigned to a default tenant',
    kills: 'emptyTenantIsDefault',
    async run(harness) {
      const { broker } = await start(harness);
      await rejects(publish(broker, 'lost', undefined, { queueName: '', table: 'clicks' }), { code: 'invalid' });
      await rejects(broker.openQueue('', QUEUE_BYTES), { code: 'invalid' });
      await rejects(join(broker, 'worker', ''), { code: 'invalid' });
    },
  },
  {
    title: 'BRK-1: a name or key without a UTF-8 form is refused, so that no two names collide',
    kills: 'replacesLoneSurrogates',
    async run(harness) {
      const { broker } = await start(harness);
      await rejects(publish(broker, 'a', undefined, { queueName: '\ud800', table: 'clicks' }), { code: 'invalid' });
      await rejects(publish(broker, 'b', undefined, { ...TOPIC, table: '\ud800' }), { code: 'invalid' });
      await rejects(publish(broker, 'c', '\ud800'), { code: 'invalid' });
    },
  },
  {
    title: 'BRK-2: an empty idempotency key is refused: messages that share it would be dropped as repeats',
    kills: 'takesEmptyKey',
    async run(harness) {
      const { broker } = await start(harness);
      await rejects(publish(broker, 'a', ''), { code: 'invalid' });
    },
  },
  {
    title: 'ING-11b: a body above the limit is too_large and not stored, one at the limit is stored',
    kills: 'storesTooLarge',
    async run(harness) {
      const { broker, worker } = await start(harness, 1n << 30n);
      await expectKind('too_large', broker.publish(TOPIC, new Uint8Array(broker.bodyBytesMax + 1)));
      await expectKind('stored', broker.publish(TOPIC, new Uint8Array(broker.bodyBytesMax)));
      deepEqual(
        (await take(worker)).map(({ body }) => body.byteLength),
        [broker.bodyBytesMax],
      );
    },
  },
  {
    title: 'BRK-3: publishing to a tenant without a queue is full, and creates no queue',
    kills: 'opensQueueOnPublish',
    async run(harness) {
      const { broker } = await start(harness);
      await expectKind('full', publish(broker, 'a', undefined, { queueName: 'unknown', table: 'clicks' }));
      deepEqual([...(await broker.queues())], [TOPIC.queueName]);
    },
  },
  {
    title: 'BRK-5: consuming from a tenant without a queue, and its stats, are not_found',
    kills: 'unknownQueueIsEmpty',
    async run(harness) {
      const broker = await harness.open();
      await rejects(join(broker, 'worker', 'unknown'), { code: 'not_found' });
      await rejects(broker.stats('unknown'), { code: 'not_found' });
      await rejects(broker.deadLetters('unknown', 0n, 1), { code: 'not_found' });
    },
  },
  {
    title: 'BRK-5: messages are delivered in the order in which they were published',
    kills: 'deliversNewestFirst',
    async run(harness) {
      const { broker, worker } = await start(harness);
      for (const text of ['1', '2', '3', '4']) await store(broker, text);
      const deliveries = [...(await take(worker, 3)), ...(await take(worker, 3))];
      deepEqual(deliveries.map(textOf), ['1', '2', '3', '4']);
    },
  },
  {
    title: 'ING-3: publishes in flight together keep the order of their calls',
    kills: 'swapsPublishesInFlight',
    async run(harness) {
      const { broker, worker } = await start(harness);
      const texts = Array.from({ length: 300 }, (_, n) => `${n}`);
      const seqs = await Promise.all(texts.map((text) => store(broker, text)));
      deepEqual(
        seqs,
        seqs.toSorted((a, b) => Number(a - b)),
      );
      const came = (await take(worker)).toSorted((a, b) => Number(a.seq - b.seq));
      deepEqual(came.map(textOf), texts);
    },
  },
  {
    title: 'ING-3: a queue that keeps chains takes the longest prefix of one, and the messages of others',
    kills: 'ignoresChains',
    alsoFails: ['storesTooLarge', 'fullDropsOldest'],
    async run(harness) {
      const { broker, worker } = await start(harness, 10_000n);
      if (!broker.keepsChains) return;
      await store(broker, 'known', 'key');
      const chain = new PublishChain();
      const send = (text: string, key = text.slice(0, 9)) =>
        broker.publish(TOPIC, Buffer.from(text), { idempotencyKey: key, link: chain.next() });
      const tooLarge = 'x'.repeat(broker.bodyBytesMax + 1);
      const chained = [send('known', 'key'), send(tooLarge), send('a'), send('b'.repeat(20_000)), send('c')];
      const outcomes = await Promise.all([...chained, publish(broker, 'other')]);
      deepEqual(
        outcomes.map(({ kind }) => kind),
        ['duplicate', 'too_large', 'stored', 'full', 'full', 'stored'],
      );
      await expectKind('full', send('d'));
      deepEqual((await drain(worker)).sort(), ['a', 'known', 'other']);
    },
  },
  {
    title: 'BRK-5: a seq is never reused, even after everything was acked and every process restarted',
    kills: 'seqRestartsWhenEmpty',
    async run(harness) {
      const { broker, worker } = await start(harness);
      const seqs = [await store(broker, 'a'), await store(broker, 'b')];
      await worker.ack(await take(worker));
      await broker.close();
      const { broker: next } = await start(harness);
      seqs.push(await store(next, 'c'), await store(next, 'd'));
      deepEqual(
        seqs,
        [...new Set(seqs)].sort((a, b) => Number(a - b)),
      );
    },
  },
  {
    title: 'BRK-2: publishes without a key are all stored, equal bodies too',
    kills: 'dropsEqualBodies',
    async run(harness) {
      const { broker, worker } = await start(harness);
      for (let n = 0; n < 3; n++) await store(broker, 'same');
      expectTexts(await take(worker), 'same', 'same', 'same');
    },
  },
  {
    title: 'ING-9: a tenant does not see what another one publishes',
    kills: 'sharesQueueByPrefix',
    async run(harness) {
      const { broker, worker } = await start(harness, QUEUE_BYTES, 'a');
      await broker.openQueue('ab', QUEUE_BYTES);
      const other = await join(broker, 'worker', 'ab');
      await store(broker, 'for a', undefined, { queueName: 'a', table: 'bc' });
      await store(broker, 'for ab', undefined, { queueName: 'ab', table: 'c' });
      expectTexts(await take(worker), 'for a');
      expectTexts(await take(other), 'for ab');
    },
  },
  {
    title: 'BRK-1: queues are listed in UTF-8 order',
    kills: 'listsQueuesInUtf16Order',
    async run(harness) {
      const broker = await harness.open();
      for (const tenant of ['😀', 'b', 'ｚ', 'a']) await broker.openQueue(tenant, QUEUE_BYTES);
      deepEqual([...(await broker.queues())], ['a', 'b', 'ｚ', '😀']);
    },
  },
  {
    title: 'BRK-4: a closed broker refuses at once to store; closing again has no effect',
    kills: 'closedStillStores',
    async run(harness) {
      const { broker } = await start(harness);
      await broker.close();
      await broker.close();
      await expectKind('unavailable', within(harness, 1000, publish(broker, 'late')));
      await rejects(broker.ping(), { code: 'unavailable' });
    },
  },
];

export const repeatCases: readonly BrokerCase[] = [
  {
    title: 'BRK-2: a repeated idempotency key is a duplicate, with the seq of the first copy',
    kills: 'duplicateNamesAnotherSeq',
    async run(harness) {
      const { broker } = await start(harness);
      const seq = await store(broker, 'a', 'key');
      await store(broker, 'b', 'other key');
      deepEqual(await publish(broker, 'a', 'key'), { kind: 'duplicate', seq });
    },
  },
  {
    title: 'BRK-2: a repeat is not stored, even with another body; other keys are',
    kills: 'storesRepeats',
    async run(harness) {
      const { broker, worker } = await start(harness);
      await store(broker, 'a', 'key');
      await expectKind('duplicate', publish(broker, 'other body', 'key'));
      await store(broker, 'b', 'key2');
      expectTexts(await take(worker), 'a', 'b');
    },
  },
  {
    title: 'BRK-2: of concurrent copies one is stored, and the others are duplicates',
    kills: 'storesRepeatsInFlight',
    alsoFails: ['processesKeepTheirKeys'],
    async run(harness) {
      const { broker, worker } = await start(harness);
      const other = await harness.open();
      // The first publish of a process may take longer.
      await store(broker, '1');
      await store(other, '2');
      const outcomes = await Promise.all([broker, other, broker].map((client) => publish(client, 'a', 'key')));
      deepEqual(outcomes.map(({ kind }) => kind).sort(), ['duplicate', 'duplicate', 'stored']);
      expectTexts(await take(worker), '1', '2', 'a');
    },
  },
  {
    title: 'BRK-2: a delivery carries its idempotency key, or null',
    kills: 'deliversNoKey',
    async run(harness) {
      const { broker, worker } = await start(harness);
      await store(broker, 'a', 'schlüssel 🙂');
      await store(broker, 'b');
      const keys = (await take(worker)).map(({ idempotencyKey }) => idempotencyKey);
      deepEqual(new Set(keys), new Set(['schlüssel 🙂', null]));
    },
  },
  {
    title: 'BRK-2: a repeat at the end of the window is still dropped',
    kills: 'windowIsTooShort',
    async run(harness) {
      const { broker } = await start(harness);
      await store(broker, 'a', 'key');
      await passPart(harness, broker.duplicateWindowMs * 0.8);
      await expectKind('duplicate', publish(broker, 'a', 'key'));
    },
  },
  {
    title: 'BRK-2: after the window the key is stored again, and its next repeat is dropped',
    kills: 'keysAreForEver',
    async run(harness) {
      if (harness.isRealTime) return expectOneCopyPerWindow(harness, 'after the window');
      const { broker, worker } = await start(harness);
      await store(broker, 'a', 'key');
      await harness.pass(broker.duplicateWindowMs * 1.2);
      await store(broker, 'a', 'key');
      await expectKind('duplicate', publish(broker, 'a', 'key'));
      expectTexts(await take(worker), 'a', 'a');
    },
  },
  {
    title: 'BRK-2: the window starts at the stored publish, and a repeat does not extend it',
    kills: 'repeatsProlongTheWindow',
    alsoFails: ['keysAreForEver'],
    async run(harness) {
      if (harness.isRealTime) return expectOneCopyPerWindow(harness, 'at once');
      const { broker } = await start(harness);
      await store(broker, 'a', 'key');
      await harness.pass(broker.duplicateWindowMs * 0.4);
      await expectKind('duplicate', publish(broker, 'a', 'key'));
      await harness.pass(broker.duplicateWindowMs * 0.8);
      await store(broker, 'a', 'key');
    },
  },
  {
    title: 'BRK-2: a repeat is dropped even after the first copy was acked and removed',
    kills: 'ackForgetsKey',
    async run(harness) {
      const { broker, worker } = await start(harness);
      await store(broker, 'a', 'key');
      await worker.ack(await take(worker));
      await expectKind('duplicate', publish(broker, 'a', 'key'));
    },
  },
  {
    title: 'BRK-2: a repeat is dropped even after every process restarted',
    kills: 'restartForgetsKeys',
    alsoFails: ['processesKeepTheirKeys'],
    async run(harness) {
      const { broker } = await start(harness);
      await store(broker, 'a', 'key');
      await broker.close();
      const { broker: next } = await start(harness);
      await expectKind('duplicate', publish(next, 'a', 'key'));
    },
  },
  {
    title: 'BRK-2: a repeat by another process is dropped',
    kills: 'processesKeepTheirKeys',
    async run(harness) {
      const { broker } = await start(harness);
      const { broker: other } = await start(harness);
      await store(other, 'warm', 'first of the other');
      await store(broker, 'a', 'key');
      await expectKind('duplicate', publish(other, 'a', 'key'));
    },
  },
  {
    title: 'ING-9: the same key of another tenant is no repeat',
    kills: 'keysAcrossTenants',
    async run(harness) {
      const { broker } = await start(harness);
      await broker.openQueue('other', QUEUE_BYTES);
      await store(broker, 'a', 'key');
      await store(broker, 'a', 'key', { queueName: 'other', table: 'clicks' });
    },
  },
  {
    title: 'BRK-2: a refused publish does not use up its key',
    kills: 'refusedKeyIsUsed',
    alsoFails: ['ackedStillCount', 'fullDropsOldest'],
    async run(harness) {
      const { broker, worker } = await start(harness, 5000n);
      await fill(broker);
      await expectKind('full', publish(broker, 'a'.padEnd(1000), 'key'));
      await worker.ack(await take(worker));
      await store(broker, 'a'.padEnd(1000), 'key');
    },
  },
  {
    title: 'BRK-2: a repeat is a duplicate even if the queue is full by then',
    kills: 'fullBeforeDuplicate',
    async run(harness) {
      const { broker } = await start(harness, 5000n);
      await store(broker, 'a'.padEnd(1000), 'key');
      await fill(broker);
      await expectKind('duplicate', publish(broker, 'a'.padEnd(1000), 'key'));
    },
  },
];

/** Short enough to wait for. Some repeat, not every one, has to be answered within it. */
const REAL_WINDOW_MS = 1000;

/**
 * Repeats a key in real time until it was stored again and a repeat of that copy was dropped. No copy may be stored
 * within the window of the one before. If repeats extended the window, those that begin at once would never end.
 */
async function expectOneCopyPerWindow(harness: BrokerHarness, repeats: 'at once' | 'after the window'): Promise<void> {
  const broker = await harness.open({ duplicateWindowMs: REAL_WINDOW_MS });
  await broker.openQueue(TENANT, QUEUE_BYTES);
  const worker = await join(broker);
  const newWindow = () => new ShortTimer(harness, REAL_WINDOW_MS, REAL_WINDOW_MS);
  let window = newWindow();
  const seqs = [await store(broker, 'a', 'key')];
  if (repeats === 'after the window') await window.pass();
  for (;;) {
    const next = newWindow();
    const outcome = await publish(broker, 'a', 'key');
    if (outcome.kind === 'stored') {
      window.expectNotEarly();
      window = next;
      seqs.push(outcome.seq);
      continue;
    }
    deepEqual(outcome, { kind: 'duplicate', seq: seqs.at(-1) });
    if (seqs.length > 1) break;
    await harness.pass(50);
  }
  expectTexts(await take(worker), ...seqs.map(() => 'a'));
}
