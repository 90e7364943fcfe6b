import { ManualTime, SeededRandom, until } from '@tidemark/kernel/testing';
import { TcpProxy } from '@tidemark/tools-services';
import { clusterTests } from '@tidemark/tools-services/testing';
import {
  LONG_MS,
  Publishing,
  SpecBroker,
  TENANT,
  drain,
  expectOnce,
  operatorOf,
  publish,
  storedIn,
} from '../testing/jetstream/broker.ts';
import { Link, connectionOptions } from './connect.ts';
import { NoResponse } from './errors.ts';

const clusterTest = clusterTests();

/** An attempt that got lost with a leader is soon repeated. The clock stands still, so none is the last. */
const PERSISTENT = { timeoutMs: 1000, clock: new ManualTime() };

let spec: SpecBroker;
afterEach(() => spec?.end());

clusterTest(
  'ING-6: the process that opened the queue last decides its copies and its size',
  async ({ endpoints }) => {
    spec = new SpecBroker(endpoints, PERSISTENT);
    const { broker } = await spec.start({ replicas: 1 }, 1_000_000n);
    await (await spec.open({ replicas: 3 })).openQueue(TENANT, 2_000_000n);
    expect(await broker.verifyQueues()).toEqual([]);
    await using operator = await operatorOf(endpoints);
    expect((await operator.streams.info(`${spec.prefix}_INGEST_${TENANT}`)).config).toMatchObject({
      num_replicas: 3,
      max_bytes: 2_000_000,
    });
  },
  120_000,
);

clusterTest(
  'BRK-4: a process without a number of copies lowers none, and gives new queues as many',
  async ({ endpoints }) => {
    spec = new SpecBroker(endpoints, PERSISTENT);
    await spec.start({ replicas: 3 }, 1_000_000n);
    const unset = await spec.open();
    for (const tenant of [TENANT, 'new']) await unset.openQueue(tenant, 2_000_000n);
    expect([await unset.verifyQueues(), unset.warnings!()]).toEqual([[], []]);
    await using operator = await operatorOf(endpoints);
    for (const name of ['LEASES', `INGEST_${TENANT}`, `DLQ_${TENANT}`, 'INGEST_new', 'DLQ_new'])
      expect((await operator.streams.info(`${spec.prefix}_${name}`)).config.num_replicas).toBe(3);
  },
  120_000,
);

clusterTest(
  'BRK-4: without a number of copies, a new installation gets three, and an existing one keeps its own',
  async ({ endpoints }) => {
    spec = new SpecBroker(endpoints, PERSISTENT);
    await using operator = await operatorOf(endpoints);
    const copiesOf = async (name: string) =>
      (await operator.streams.info(`${spec.prefix}_${name}`)).config.num_replicas;
    await spec.start({}, 1_000_000n);
    for (const name of ['LEASES', `INGEST_${TENANT}`, `DLQ_${TENANT}`]) expect(await copiesOf(name)).toBe(3);
    await spec.open({ replicas: 1 });
    await (await spec.open()).openQueue('new', 1_000_000n);
    expect([await copiesOf('LEASES'), await copiesOf('INGEST_new')]).toEqual([1, 1]);
  },
  120_000,
);

clusterTest(
  'BRK-4: one copy on a cluster, and a stream that does not sync, get a warning',
  async ({ endpoints }) => {
    spec = new SpecBroker(endpoints, PERSISTENT);
    await using operator = await operatorOf(endpoints);
    const name = `${spec.prefix}_INGEST_${TENANT}`;
    await operator.streams.add({ name, persist_mode: 'async' } as never);
    const { broker } = await spec.start({ replicas: 1 }, 1_000_000n);
    expect(await broker.verifyQueues()).toEqual([]);
    expect(broker.warnings!()).toEqual([
      expect.stringMatching(/and 2 more: a single replica .*TIDEMARK_NATS_REPLICAS=3/),
      expect.stringContaining(`${name}: persist_mode "async"`),
    ]);
  },
  120_000,
);

clusterTest(
  'BRK-4: after kill -9 of the leader under publishes every answered message is stored once',
  async (cluster) => {
    spec = new SpecBroker(cluster.endpoints, { ...PERSISTENT, replicas: 3 });
    const { broker } = await spec.start();
    const stream = `${spec.prefix}_INGEST_${TENANT}`;
    const leader = await cluster.leaderOf(stream);
    const continuity = await broker.continuityOf([TENANT]);
    const publishing = new Publishing(broker).after(150, () => void leader.server.crash());
    await publishing.run(400);
    expect(await cluster.leaderOf(stream)).not.toBe(leader);
    expect(await publish(broker, '0', 'key 0')).toEqual({ kind: 'duplicate', seq: publishing.answered.get('key 0') });
    await until(async () => (await broker.continuityOf([TENANT])).size > 0);
    const [before, now] = [continuity.get(TENANT)!, (await broker.continuityOf([TENANT])).get(TENANT)!];
    expect(now).toMatchObject({ identity: before.identity, losses: 0 });
    expect(now.checkpoints.filter((one, nth) => one.hasLostSince(before.checkpoints[nth]!.value))).toEqual([]);
    await leader.server.restart();
    await cluster.inStep(stream);
    expectOnce(await storedIn(cluster.endpoints, stream), publishing.answered);
  },
  120_000,
);

clusterTest(
  'BRK-4: with the default timeouts, a publish outlasts the freeze of the server that it was sent to',
  async (cluster) => {
    spec = new SpecBroker(cluster.endpoints, { replicas: 3 });
    await spec.start();
    const stream = `${spec.prefix}_INGEST_${TENANT}`;
    const leader = await cluster.leaderOf(stream);
    const follower = cluster.members.find((member) => member !== leader)!;
    // It learns of the other servers from this one.
    const broker = await spec.openWithDefaults(follower.server.endpoint);
    await broker.openQueue(TENANT, 1n << 30n);
    await follower.server.pause();
    const outcome = await publish(broker, 'a', 'key').finally(() => follower.server.resume());
    expect(outcome.kind).toBe('stored');
    await cluster.inStep(stream);
    expect(await storedIn(cluster.endpoints, stream)).toHaveLength(1);
  },
  120_000,
);

clusterTest(
  'BRK-5: messages that a consumer without a leader has not acked stay, even in a full queue',
  async (cluster) => {
    spec = new SpecBroker(cluster.endpoints, { replicas: 3 });
    const { broker, worker } = await spec.start({}, 100_000n);
    const stream = `${spec.prefix}_INGEST_${TENANT}`;
    await using operator = await operatorOf(cluster.endpoints);
    const audit = { durable_name: 'audit', ack_policy: 'explicit' as never, num_replicas: 1 };
    const { cluster: group } = await operator.consumers.add(stream, audit);
    for (const text of ['1', '2', '3']) await publish(broker, text.padEnd(30_000));
    await drain(worker);
    const holder = cluster.members.find(({ name }) => name === group?.leader)!;
    const others = cluster.endpoints.filter((endpoint) => endpoint !== holder.server.endpoint);
    const elsewhere = await spec.open({ servers: others, timeoutMs: 5000 });
    const other = await elsewhere.consume(TENANT, { name: 'worker', ackWaitMs: LONG_MS });
    await holder.server.pause();
    // The queue and its other consumer get another leader.
    await until(async () => (await other.pending().catch(() => null)) !== null);
    const outcome = await publish(elsewhere, '4'.padEnd(30_000));
    holder.server.resume();
    expect(outcome.kind).not.toBe('stored');
    await cluster.inStep(stream);
    expect(await storedIn(cluster.endpoints, stream)).toHaveLength(3);
  },
  120_000,
);

// Run this with DEBIAN_SUITE=trixie to check a server before 2.12.
clusterTest(
  'BRK-2: a key that a full queue refused is stored once there is room; before 2.12 it is unavailable',
  async (cluster) => {
    spec = new SpecBroker(cluster.endpoints, { replicas: 3 });
    const { broker, worker } = await spec.start({}, 100_000n);
    await using operator = await operatorOf(cluster.endpoints);
    const isOld = /^2\.1[01]\./.test(operator.connection.info!.version);
    for (const text of ['1', '2', '3']) await publish(broker, text.padEnd(30_000));
    expect(await publish(broker, '4'.padEnd(30_000), 'key')).toMatchObject({ kind: 'full' });
    await drain(worker);
    // An old leader gives the same answer for the whole duplicate window, so a few attempts are enough.
    const publisher = isOld ? await spec.open({ patienceMs: 1000 }) : broker;
    // This one removes what was acked.
    await publish(publisher, '5'.padEnd(30_000));
    const { kind } = await publish(publisher, '4'.padEnd(30_000), 'key');
    const stored = await storedIn(cluster.endpoints, `${spec.prefix}_INGEST_${TENANT}`);
    const copies = stored.filter(({ key }) => key === 'key').length;
    expect({ kind, copies }).toEqual(isOld ? { kind: 'unavailable', copies: 0 } : { kind: 'stored', copies: 1 });
  },
  120_000,
);

clusterTest(
  'BRK-10: a drained and trimmed queue has lost nothing after each server was killed',
  async (cluster) => {
    spec = new SpecBroker(cluster.endpoints, { ...PERSISTENT, replicas: 3 });
    const { broker, worker } = await spec.start();
    const stream = `${spec.prefix}_INGEST_${TENANT}`;
    const before = (await broker.continuityOf([TENANT])).get(TENANT)!.checkpoints;
    await new Publishing(broker).run(20);
    await worker.nak(await worker.fetch(5, 0), 0);
    await until(async () => (await drain(worker).then(() => worker.pending())) === 0n);
    await broker.overwriteRemoved!(`${TENANT}.other`);
    for (const { server } of cluster.members) {
      await server.crash();
      await server.restart();
      await cluster.inStep(stream);
      let now: typeof before | undefined;
      await until(async () => (now = (await broker.continuityOf([TENANT])).get(TENANT)?.checkpoints) !== undefined);
      expect(now!.map((one, nth) => one.hasLostSince(before[nth]!.value))).toEqual([false, false]);
    }
  },
  120_000,
);

/** Opens a link that tries the servers in order, and learns no others. */
async function openLink(servers: readonly string[]) {
  let nowMs = 0;
  const clock = { now: () => nowMs, monotonic: () => nowMs };
  const log = { info: jest.fn(), warn: jest.fn() };
  const options = connectionOptions({ servers, connectTimeoutMs: 2000 }, 'test', new SeededRandom(1));
  const link = await Link.open(
    { ...options, noRandomize: true, ignoreClusterUpdates: true, reconnectDelayHandler: () => 0 },
    { clock, sleeper: new ManualTime(), log, requestPatienceMs: 0 },
  );
  return {
    link,
    log,
    async waitInVain(ms: number) {
      const request = link.request(() => {
        nowMs += ms;
        return Promise.reject(new NoResponse('isolated'));
      });
      await expect(request).rejects.toThrow('isolated');
    },
    async nextServer() {
      await until(() => log.info.mock.calls.length > 0);
      await link.flush();
      return link.connection.info!.server_name;
    },
    [Symbol.asyncDispose]: () => link.close(),
  };
}

clusterTest(
  'OPS-9: a link that leaves its first server does not return to it',
  async ({ endpoints }) => {
    await using client = await openLink(endpoints);
    await client.waitInVain(15_000);
    expect(await client.nextServer()).toBe('n2');
  },
  120_000,
);

clusterTest(
  'OPS-9: a link can move to a server that was unreachable at its start',
  async ({ endpoints }) => {
    const proxy = await TcpProxy.before(endpoints[0]!);
    try {
      proxy.cut();
      await using client = await openLink([proxy.url, endpoints[1]!]);
      expect(client.link.connection.info!.server_name).toBe('n2');
      proxy.heal();
      await client.waitInVain(15_000);
      expect(await client.nextServer()).toBe('n1');
    } finally {
      await proxy.close();
    }
  },
  120_000,
);

clusterTest(
  'OPS-9: only a response of a leader keeps a link on its server',
  async ({ endpoints }) => {
    await using client = await openLink(endpoints);
    await client.waitInVain(10_000);
    await client.link.request(async () => ({ cluster: { name: 'test', leader: 'n2' } }));
    await client.waitInVain(10_000);
    expect(client.log.warn).not.toHaveBeenCalled();
    await client.link.request(async () => ({ cluster: { name: 'test' } }));
    await client.waitInVain(10_000);
    expect(client.log.warn).toHaveBeenCalledWith({ server: 'n1' }, expect.stringContaining('serves no requests'));
  },
  120_000,
);
