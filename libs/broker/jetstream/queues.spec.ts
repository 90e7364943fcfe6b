import { serverTests } from '@tidemark/tools-services/testing';
import { INTAKE_CONSUMER } from '../port.ts';
import { realTime } from '../testing/real-time.ts';
import { baseOf } from './queues.ts';
import { LONG_MS, SpecBroker, TENANT, drain, operatorOf, publish } from '../testing/jetstream/broker.ts';

const natsTest = serverTests('nats');
const OPERATED = { manageStreams: false, duplicateWindowMs: 120_000 };
const WINDOW_NS = 120e9;

let spec: SpecBroker;
afterEach(() => spec?.end());

natsTest('BRK-1: one fault reports everything that is wrong with the streams of an operator', async (nats) => {
  spec = new SpecBroker(nats.endpoint, OPERATED);
  const { prefix } = spec;
  await using operator = await operatorOf(nats.endpoint);
  await operator.streams.add({
    name: `${prefix}_INGEST_acme`,
    subjects: [`${prefix}.ingest.acme.*`, `${prefix}.more`],
    discard: 'old' as never,
    retention: 'interest' as never,
    duplicate_window: 60e9,
  });
  const expected = { tenants: ['acme', 'b.c'], consumers: ['intake'] };
  const refused = await spec.open({ expected }).catch((thrown: Error) => thrown);
  expect(refused).toMatchObject({ code: 'misconfigured' });
  expect((refused as Error).message.split('\n').slice(1)).toEqual([
    `${prefix}_LEASES: stream does not exist`,
    `${prefix}_INGEST_acme: retention is "interest", must be "limits"`,
    `${prefix}_INGEST_acme: subjects is ["${prefix}.ingest.acme.*","${prefix}.more"], must be ["${prefix}.ingest.acme.*"]`,
    `${prefix}_INGEST_acme: discard is "old", must be "new"`,
    `${prefix}_INGEST_acme: duplicate_window is 60000000000, must be 120000000000`,
    `${prefix}_DLQ_acme: stream does not exist`,
    `${prefix}_INGEST_b=2Ec: stream does not exist`,
    `${prefix}_DLQ_b=2Ec: stream does not exist`,
    `${prefix}_INGEST_acme: durable consumer intake does not exist`,
    `${prefix}_INGEST_b=2Ec: durable consumer intake does not exist`,
  ]);
});

natsTest('BRK-1: streams of an operator are used as they are, and nothing is created or changed', async (nats) => {
  spec = new SpecBroker(nats.endpoint, OPERATED);
  const { prefix } = spec;
  await using operator = await operatorOf(nats.endpoint);
  const queue = `${prefix}_INGEST_${TENANT}`;
  await operator.streams.add({ name: `${prefix}_LEASES`, subjects: [`${prefix}.lease.*`], max_msgs_per_subject: 1 });
  await operator.streams.add({
    name: queue,
    subjects: [`${prefix}.ingest.${TENANT}.*`],
    discard: 'new' as never,
    max_bytes: 1_000_000,
    duplicate_window: WINDOW_NS,
  });
  await operator.streams.add({ name: `${prefix}_DLQ_${TENANT}`, subjects: [`${prefix}.dlq.${TENANT}.*`] });
  await operator.consumers.add(queue, { durable_name: 'intake', ack_policy: 'explicit' as never, max_deliver: -1 });

  const broker = await spec.open({ expected: { tenants: [TENANT], consumers: ['intake'] } });
  await broker.openQueue(TENANT, 5n);
  const worker = await broker.consume(TENANT, { name: 'intake', ackWaitMs: 1000 });
  expect(await publish(broker, 'a', 'key')).toMatchObject({ kind: 'stored' });
  expect(await drain(worker)).toEqual(['a']);
  expect(await broker.stats(TENANT)).toMatchObject({ messages: 0n, bytesMax: 1_000_000n });
  await expect(broker.openQueue('other', 5n)).rejects.toMatchObject({ code: 'misconfigured' });
  await expect(broker.consume(TENANT, { name: 'other', ackWaitMs: 1000 })).rejects.toMatchObject({
    code: 'misconfigured',
  });

  // What an operator deletes is not created again: the failure is reported.
  await operator.consumers.delete(queue, 'intake');
  await expect(worker.fetch(1, 0)).rejects.toMatchObject({ code: 'misconfigured' });
});

natsTest('ING-6: an existing stream gets the duplicate window, and keeps unrelated settings', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const name = `${spec.prefix}_INGEST_${TENANT}`;
  await using operator = await operatorOf(nats.endpoint);
  const subjects = [`${spec.prefix}.ingest.${TENANT}.*`];
  await operator.streams.add({ name, subjects, duplicate_window: 1e9, max_age: 1e12, description: 'mine' });
  const { broker } = await spec.start({}, 1000n);
  expect((await operator.streams.info(name)).config).toMatchObject({
    duplicate_window: WINDOW_NS,
    max_age: 0,
    discard: 'new',
    max_bytes: 1000,
    description: 'mine',
  });
  expect(broker.duplicateWindowMs).toBe(120_000);
});

natsTest('ING-6: changes of a queue under a running service are found, reported and repaired', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const { broker } = await spec.start({}, 1_000_000n);
  const [queue, deadLetters] = [`${spec.prefix}_INGEST_${TENANT}`, `${spec.prefix}_DLQ_${TENANT}`];
  await using operator = await operatorOf(nats.endpoint);
  await operator.streams.update(queue, { duplicate_window: 5e9, discard: 'old' as never, max_bytes: 2_000_000 });
  await operator.streams.delete(deadLetters);
  expect(await broker.verifyQueues()).toEqual(
    [
      `${queue}: discard is "old", must be "new"`,
      `${queue}: duplicate_window is 5000000000, must be 120000000000`,
      `${deadLetters}: stream does not exist`,
    ].map((detail) => ({ queueName: TENANT, detail, repaired: true })),
  );
  expect(await broker.verifyQueues()).toEqual([]);
  expect((await operator.streams.info(queue)).config).toMatchObject({ duplicate_window: WINDOW_NS, discard: 'new' });
  expect((await operator.streams.info(deadLetters)).config.num_replicas).toBe(1);
});

natsTest('ING-6: a queue that is deleted under a running service is created again, with its budget', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const { broker } = await spec.start({}, 1_000_000n);
  const queue = `${spec.prefix}_INGEST_${TENANT}`;
  await using operator = await operatorOf(nats.endpoint);
  await operator.streams.delete(queue);
  expect(await broker.verifyQueues()).toEqual([
    { queueName: TENANT, detail: `${queue}: stream does not exist`, repaired: true },
  ]);
  expect(await broker.stats(TENANT)).toMatchObject({ messages: 0n, bytesMax: 1_000_000n });
});

natsTest(
  'ING-6, BRK-5: a lease stream that is deleted under a running service is created again, with its copies',
  async (nats) => {
    spec = new SpecBroker(nats.endpoint);
    const { broker } = await spec.start();
    await using operator = await operatorOf(nats.endpoint);
    const leases = `${spec.prefix}_LEASES`;
    await operator.streams.delete(leases);
    await expect(broker.acquireLease('intake', 'me', 1000)).rejects.toMatchObject({ outcome: 'not-done' });
    expect(await broker.verifyQueues()).toEqual([
      { queueName: null, detail: `${leases}: stream does not exist`, repaired: true },
    ]);
    expect((await operator.streams.info(leases)).config).toMatchObject({ max_msgs_per_subject: 1, num_replicas: 1 });
    const lease = await broker.acquireLease('intake', 'me', LONG_MS);
    expect(await lease?.renew()).toBe(true);
  },
);

natsTest('ING-6: a repair keeps the size of the process that opened the queue last', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const { broker } = await spec.start({}, 1_000_000n);
  await (await spec.open()).openQueue(TENANT, 2_000_000n);
  expect(await broker.verifyQueues()).toEqual([]);
  await using operator = await operatorOf(nats.endpoint);
  const queue = `${spec.prefix}_INGEST_${TENANT}`;
  await operator.streams.update(queue, { duplicate_window: 5e9 });
  expect(await broker.verifyQueues()).toMatchObject([{ repaired: true }]);
  expect((await operator.streams.info(queue)).config).toMatchObject({
    duplicate_window: WINDOW_NS,
    max_bytes: 2_000_000,
  });
});

natsTest('ING-6: findings of an operator’s queue are reported by every check, and not repaired', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  await spec.start({}, 1_000_000n);
  const queue = `${spec.prefix}_INGEST_${TENANT}`;
  const broker = await spec.open(OPERATED);
  await broker.openQueue(TENANT, 5n);
  await using operator = await operatorOf(nats.endpoint);
  await operator.streams.update(queue, { duplicate_window: 5e9 });
  const finding = { queueName: TENANT, detail: `${queue}: duplicate_window is 5000000000, must be ${WINDOW_NS}` };
  expect(await broker.verifyQueues()).toEqual([{ ...finding, repaired: false }]);
  expect(await broker.verifyQueues()).toEqual([{ ...finding, repaired: false }]);
  await operator.streams.update(queue, { duplicate_window: WINDOW_NS });
  expect(await broker.verifyQueues()).toEqual([]);
});

natsTest('BRK-3: dead letters get a tenth of the budget, and are never shrunk below what they hold', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const { broker, worker } = await spec.start({}, 100_000_000n);
  await using operator = await operatorOf(nats.endpoint);
  const name = `${spec.prefix}_DLQ_${TENANT}`;
  expect((await operator.streams.info(name)).config).toMatchObject({ max_bytes: 10_000_000, discard: 'new' });
  for (let n = 0; n < 6; n++) await publish(broker, `${n}`.padEnd(1_000_000));
  for (const delivery of await worker.fetch(10, 0)) await worker.deadLetter(delivery, 'unreadable');
  await broker.openQueue(TENANT, 1000n);
  const { config, state } = await operator.streams.info(name);
  expect(state.messages).toBe(6);
  expect(config.max_bytes).toBe(state.bytes);
});

natsTest('BRK-3: a queue with a budget of 0 is full, not unlimited', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const { broker } = await spec.start({}, 0n);
  expect(await publish(broker, 'a')).toMatchObject({ kind: 'full' });
});

natsTest('BRK-3: a budget above the storage limit of the server is disk_full', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const broker = await spec.open();
  await expect(broker.openQueue(TENANT, 1n << 60n)).rejects.toMatchObject({ code: 'disk_full', outcome: 'not-done' });
  expect(await broker.queues()).toEqual([]);
});

for (const [config, finding] of [
  [{ headers_only: true }, 'headers_only is true, must be false'],
  [{ max_bytes: 4096 }, 'max_bytes is 4096, must be unset or at least 16777216'],
] as const)
  natsTest(`ING-6: a consumer is refused if ${finding}`, async (nats) => {
    spec = new SpecBroker(nats.endpoint);
    const { broker: running } = await spec.start({}, 1000n);
    const queue = `${spec.prefix}_INGEST_${TENANT}`;
    await using operator = await operatorOf(nats.endpoint);
    await operator.consumers.add(queue, { durable_name: INTAKE_CONSUMER, ack_policy: 'explicit' as never, ...config });
    const detail = `${queue}, consumer relay-intake: ${finding}`;
    expect(await running.verifyQueues()).toEqual([{ queueName: TENANT, detail, repaired: false }]);
    const starting = await spec.open(OPERATED);
    await expect(starting.openQueue(TENANT, 5n)).rejects.toThrow(detail);
    await expect(starting.consume(TENANT, { name: INTAKE_CONSUMER, ackWaitMs: 1000 })).rejects.toThrow(detail);
  });

natsTest('BRK-5: a refused pull is logged with the words of the server', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const { worker } = await spec.start({}, 1000n);
  await using operator = await operatorOf(nats.endpoint);
  await operator.consumers.update(`${spec.prefix}_INGEST_${TENANT}`, 'worker', { max_bytes: 4096 } as never);
  await expect(worker.fetch(1, 0)).rejects.toThrow('max_bytes is 4096');
  expect(spec.log).toMatchObject([{ fields: { tenant: TENANT, refusal: '409 Exceeded MaxRequestMaxBytes of 4096' } }]);
});

test.each([
  ['2026-11-30T11:19:57.500859333Z', 1796037597500859n],
  ['2026-11-30T11:19:57.5Z', 1796037597500000n],
  ['2026-11-30T11:19:57Z', 1796037597000000n],
  ['2026-11-30T12:19:57.000001+01:00', 1796037597000001n],
])('BRK-5: seqs of a queue created at %s start above that microsecond', (created, base) => {
  expect(baseOf(created)).toBe(base);
});

natsTest('OPS-4: the age of the oldest message does not depend on the clock of the host that asks', async (nats) => {
  spec = new SpecBroker(nats.endpoint);
  const { broker } = await spec.start();
  const sentAtMs = Date.now();
  await publish(broker, 'waiting');
  const storedAtMs = Date.now();
  for (const skewMs of [3_600_000, -3_600_000]) {
    const skewed = await spec.open({ clock: { ...realTime, now: () => Date.now() + skewMs } });
    const askedAtMs = Date.now();
    const { oldestAgeMs } = await skewed.stats(TENANT);
    expect(oldestAgeMs).toBeGreaterThanOrEqual(askedAtMs - storedAtMs);
    expect(oldestAgeMs).toBeLessThanOrEqual(Date.now() - sentAtMs);
  }
});
