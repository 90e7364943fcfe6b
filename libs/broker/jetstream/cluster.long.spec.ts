import { clusterTests } from '@tidemark/tools-services/testing';
import { brokerConformance } from '../testing/index.ts';
import {
  Publishing,
  SpecBroker,
  TENANT,
  TOPIC,
  drain,
  expectOnce,
  storedIn,
  textsOf,
} from '../testing/jetstream/broker.ts';

const clusterTest = clusterTests();
const OPTIONS = { replicas: 3, timeoutMs: 1000, patienceMs: 15_000 };
const LONG_MS = 300_000;

let spec: SpecBroker;
afterEach(() => spec?.end());

function streamOf({ prefix }: SpecBroker): string {
  return `${prefix}_INGEST_${TENANT}`;
}

clusterTest(
  'BRK-4: after kill -9 of one leader after another every answered message is stored once',
  async (cluster) => {
    spec = new SpecBroker(cluster.endpoints, OPTIONS);
    const { broker } = await spec.start();
    const stream = streamOf(spec);
    const killLeader = async () => {
      const { server } = await cluster.leaderOf(stream);
      await server.crash();
      await server.restart();
    };
    const publishing = new Publishing(broker);
    const kills: Promise<void>[] = [];
    for (const answers of [500, 3000, 5500]) publishing.after(answers, () => void kills.push(killLeader()));
    await publishing.run(8000);
    await Promise.all(kills);
    await cluster.inStep(stream);
    expectOnce(await storedIn(cluster.endpoints, stream), publishing.answered);
  },
  LONG_MS,
);

clusterTest(
  'BRK-4: with two of three servers down for 5 s no publish is refused as full, and afterwards every answered message is stored once',
  async (cluster) => {
    spec = new SpecBroker(cluster.endpoints, OPTIONS);
    const { broker } = await spec.start();
    const [one, two] = cluster.members;
    const gone = Promise.withResolvers<void>();
    const publishing = new Publishing(broker).after(500, () => {
      void Promise.all([one!.server.crash(), two!.server.crash()])
        .then(() => spec.pass(5000))
        .then(() => Promise.all([one!.server.restart(), two!.server.restart()]))
        .then(() => gone.resolve(), gone.reject);
    });
    await publishing.run(4000);
    await gone.promise;
    await cluster.inStep(streamOf(spec));
    expectOnce(await storedIn(cluster.endpoints, streamOf(spec)), publishing.answered);
  },
  LONG_MS,
);

clusterTest(
  'BRK-4: a paused leader stores nothing twice when it resumes, and the others accept messages meanwhile',
  async (cluster) => {
    spec = new SpecBroker(cluster.endpoints, OPTIONS);
    const { broker } = await spec.start();
    const stream = streamOf(spec);
    const publishing = new Publishing(broker).after(300, () => {
      void cluster.leaderOf(stream).then(async ({ server }) => {
        await server.pause();
        await spec.pass(20_000);
        server.resume();
      });
    });
    await publishing.run(3000);
    await cluster.ready();
    await cluster.inStep(stream);
    expectOnce(await storedIn(cluster.endpoints, stream), publishing.answered);
  },
  LONG_MS,
);

clusterTest(
  'BRK-5: while leaders are killed every message is delivered, and what was acked stays acked',
  async (cluster) => {
    spec = new SpecBroker(cluster.endpoints, OPTIONS);
    // What a killed leader had sent comes again after the ack wait.
    const { broker, worker } = await spec.start({}, undefined, 1000);
    const stream = streamOf(spec);
    const kills: Promise<void>[] = [];
    const kill = async () => {
      const { server } = await cluster.leaderOf(stream);
      await server.crash();
      await server.restart();
    };
    const publishing = new Publishing(broker).after(400, () => void kills.push(kill()));
    const seen = new Map<string, number>();
    const acked = new Set<string>();
    const again: string[] = [];
    let ended = false;
    const consuming = (async () => {
      while (!ended || seen.size < 2000) {
        const deliveries = await worker.fetch(50, 1000).catch(() => []);
        for (const text of textsOf(deliveries)) {
          if (acked.has(text)) again.push(text);
          seen.set(text, (seen.get(text) ?? 0) + 1);
        }
        await worker.ack(deliveries).then(
          () => textsOf(deliveries).forEach((text) => acked.add(text)),
          () => {},
        );
      }
    })();
    await publishing.run(2000);
    ended = true;
    await consuming;
    await Promise.all(kills);
    expect(new Set(seen.keys()).size).toBe(2000);
    expect(again).toEqual([]);
    expect(await drain(worker)).toEqual([]);
  },
  LONG_MS,
);

clusterTest(
  'BRK-3: two processes fill a queue: every answered message is stored, and every key works again once there is room',
  async (cluster) => {
    spec = new SpecBroker(cluster.endpoints, OPTIONS);
    const { broker, worker } = await spec.start({}, 100_000n);
    const other = await spec.open();
    const publish = (n: number) =>
      (n % 2 === 0 ? broker : other).publish(TOPIC, Buffer.from(`${n}`.padEnd(1000)), { idempotencyKey: `key ${n}` });
    const outcomes = await Promise.all(Array.from({ length: 200 }, (_, n) => publish(n)));
    const answered = new Map(
      outcomes.flatMap((outcome, n) => ('seq' in outcome ? [[`key ${n}`, outcome.seq] as const] : [])),
    );
    expectOnce(await storedIn(cluster.endpoints, streamOf(spec)), answered);
    expect(answered.size).toBeGreaterThan(50);
    expect(answered.size).toBeLessThan(100);

    const first = await worker.fetch(1000, 0);
    await worker.ack(first);
    await broker.openQueue(TENANT, 1_000_000n);
    for (let n = 0; n < 200; n++) {
      const outcome = await publish(n);
      expect(outcome).toMatchObject({ kind: answered.has(`key ${n}`) ? 'duplicate' : 'stored' });
    }
  },
  LONG_MS,
);

for (const { title, run } of brokerConformance) {
  clusterTest(`three servers: ${title}`, ({ endpoints }) => run((spec = new SpecBroker(endpoints, { replicas: 3 }))));
}
