import { clusterTests } from '@tidemark/tools-services/testing';
import {
  Publishing,
  SpecBroker,
  TENANT,
  drain,
  expectOnce,
  operatorOf,
  publish,
  storedIn,
} from '../testing/jetstream/broker.ts';

const clusterTest = clusterTests();

clusterTest(
  'ING-6: the process that opened the queue last decides its copies and its size',
  async ({ endpoints }) => {
    const spec = new SpecBroker(endpoints, { timeoutMs: 1000, patienceMs: 20_000 });
    const { broker } = await spec.start({ replicas: 1 }, 1_000_000n);
    await (await spec.open({ replicas: 3 })).openQueue(TENANT, 2_000_000n);
    expect(await broker.verifyQueues()).toEqual([]);
    await using operator = await operatorOf(endpoints);
    expect((await operator.streams.info(`${spec.prefix}_INGEST_${TENANT}`)).config).toMatchObject({
      num_replicas: 3,
      max_bytes: 2_000_000,
    });
    await spec.end();
  },
  120_000,
);

clusterTest(
  'BRK-4: after kill -9 of the leader under publishes every answered message is stored once',
  async (cluster) => {
    const spec = new SpecBroker(cluster.endpoints, { replicas: 3, timeoutMs: 1000, patienceMs: 20_000 });
    const { broker } = await spec.start();
    const stream = `${spec.prefix}_INGEST_${TENANT}`;
    const leader = await cluster.leaderOf(stream);
    const publishing = new Publishing(broker).after(150, () => void leader.server.crash());
    await publishing.run(400);
    expect(await cluster.leaderOf(stream)).not.toBe(leader);
    expect(await publish(broker, '0', 'key 0')).toEqual({ kind: 'duplicate', seq: publishing.answered.get('key 0') });
    await leader.server.restart();
    await cluster.inStep(stream);
    expectOnce(await storedIn(cluster.endpoints, stream), publishing.answered);
    await spec.end();
  },
  120_000,
);

clusterTest(
  'BRK-5: messages that a consumer without a leader has not acked stay, even in a full queue',
  async (cluster) => {
    const spec = new SpecBroker(cluster.endpoints, { replicas: 3, patienceMs: 20_000 });
    const { broker, worker } = await spec.start({}, 100_000n);
    const stream = `${spec.prefix}_INGEST_${TENANT}`;
    await using operator = await operatorOf(cluster.endpoints);
    const audit = { durable_name: 'audit', ack_policy: 'explicit' as never, num_replicas: 1 };
    const { cluster: group } = await operator.consumers.add(stream, audit);
    for (const text of ['1', '2', '3']) await publish(broker, text.padEnd(30_000));
    await drain(worker);
    const holder = cluster.members.find(({ name }) => name === group?.leader)!;
    const others = cluster.endpoints.filter((endpoint) => endpoint !== holder.server.endpoint);
    const elsewhere = await spec.open({ servers: others });
    const other = await elsewhere.consume(TENANT, { name: 'worker', ackWaitMs: 1000 });
    holder.server.pause();
    // The queue and its other consumer get another leader.
    while ((await other.pending().catch(() => null)) === null);
    const outcome = await publish(elsewhere, '4'.padEnd(30_000));
    holder.server.resume();
    expect(outcome.kind).not.toBe('stored');
    await cluster.inStep(stream);
    expect(await storedIn(cluster.endpoints, stream)).toHaveLength(3);
    await spec.end();
  },
  120_000,
);
