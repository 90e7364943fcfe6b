import { connectJetStreamBroker } from '@tidemark/broker/jetstream';
import { until } from '@tidemark/kernel/testing';
import { MemoryOpStore, readAll } from '@tidemark/op-store/testing';
import { Intake } from '@tidemark/relay';
import { routerOf } from '@tidemark/relay/testing';
import { systemSleeper } from '@tidemark/service-kit';
import { clusterTests } from '@tidemark/tools-services/testing';
import { closedAfterTest } from '../testing/lifetime-places.ts';
import { metrics, publish, world } from './queue-order.ts';

const clusterTest = clusterTests();
const PUBLISH_EVERY_MS = 5;

clusterTest(
  'BRK-5: on three servers, order holds under load while relays take turns and deliveries are lost',
  async ({ endpoints: servers }) => {
    const opStore = new MemoryOpStore();
    const broker = await connectJetStreamBroker({
      ...world,
      servers,
      prefix: 'turns',
      replicas: 3,
      patienceMs: 30_000,
    });
    closedAfterTest(broker);
    await broker.openQueue('0', 100_000_000n);
    const other = await broker.consume('0', { name: 'relay-intake', ackWaitMs: 2000 });
    const lose = () => until(async () => (await other.fetch(1, 1000)).length > 0);
    let sent = 0;
    for (let turn = 0; turn < 4; turn++) {
      const [enough, stop] = [new AbortController(), new AbortController()];
      const publishing = (async () => {
        while (!enough.signal.aborted) {
          await publish(broker, String(sent++));
          await systemSleeper.sleep(PUBLISH_EVERY_MS);
        }
      })();
      await lose();
      const intake = new Intake({
        ...world,
        router: routerOf(opStore),
        metrics,
        opStore,
        broker,
        owner: `relay ${turn}`,
      });
      const running = intake.run(stop.signal);
      for (const goal = sent; (await opStore.head('0.t')) < goal;) await intake.pending();
      await lose();
      for (const goal = sent + 20; sent < goal;) await intake.pending();
      enough.abort();
      await publishing;
      if (turn % 2 === 1) expect(await intake.waitUntilIdle(60_000, stop.signal)).toBe(0n);
      stop.abort();
      await running;
    }
    const log = (await readAll(opStore, '0.t', 1000)).map(({ op }) => Number(op.targetId));
    expect(log.filter((id, at) => id !== at)).toEqual([]);
    expect(log).toHaveLength(sent);
  },
  240_000,
);
