import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import type { Broker } from '@tidemark/broker';
import { connectEmbeddedBroker } from '@tidemark/broker/embedded';
import { connectJetStreamBroker } from '@tidemark/broker/jetstream';
import { until } from '@tidemark/kernel/testing';
import { MemoryOpStore, readAll } from '@tidemark/op-store/testing';
import { Intake } from '@tidemark/relay';
import { routerOf } from '@tidemark/relay/testing';
import { systemClock, systemRandom, systemSleeper } from '@tidemark/service-kit';
import { serverTests } from '@tidemark/tools-services/testing';
import { type Op, encodeEvent } from '@tidemark/wire';

const natsTest = serverTests('nats');
const world = { clock: systemClock, sleeper: systemSleeper, random: systemRandom };
const log = { info: () => {}, warn: () => {} };
const HOT = 1200;

/** Each append to the stream `0.hot` takes so long that its events are delivered again meanwhile. */
class SlowStore extends MemoryOpStore {
  override async append(stream: string, ops: readonly Op[]) {
    if (stream === '0.hot') await wait(800);
    return super.append(stream, ops);
  }
}

async function publish(broker: Broker, table: string, id: string): Promise<void> {
  const body = encodeEvent({ table, receivedTimestamp: 't', id, entity: null, data: '{}' });
  const { kind } = await broker.publish({ queueName: '0', table }, body, { idempotencyKey: id });
  // A publish whose answer was late is sent again, and is a duplicate then.
  expect(['stored', 'duplicate']).toContain(kind);
}

/** Two relays, one after the other: the first is stopped in the middle. */
async function run(open: () => Promise<Broker>): Promise<void> {
  const [broker, opStore] = [await open(), new SlowStore()];
  await broker.openQueue('0', 100_000_000n);
  for (let n = 0; n < HOT; n += 100)
    await Promise.all(Array.from({ length: 100 }, (_, at) => publish(broker, 'hot', `h${n + at}`)));
  await publish(broker, 'calm', 'c0');
  const counts = { appended: 0, repeated: 0 };
  const metrics = {
    appended: (count: number) => void (counts.appended += count),
    repeated: (count: number) => void (counts.repeated += count),
    parked: () => {},
  };
  for (const owner of ['first', 'second']) {
    const own = await open();
    const stop = new AbortController();
    const intake = new Intake({ ...world, router: routerOf(opStore), log, metrics, opStore, broker: own, owner });
    const running = intake.run(stop.signal);
    if (owner === 'first') {
      await until(async () => (await opStore.head('0.calm')) !== 0n, 50);
      expect(await opStore.head('0.hot')).toBeLessThan(BigInt(HOT));
    } else {
      expect(await intake.waitUntilIdle(60_000, stop.signal)).toBe(0n);
    }
    stop.abort();
    await running;
    await own.close();
  }
  await broker.close();
  const ids = (await readAll(opStore, '0.hot', 1000)).map(({ op }) => op.opId);
  expect(ids).toEqual(Array.from({ length: HOT }, (_, n) => `h${n}`));
  expect(counts).toEqual({ appended: HOT + 1, repeated: 0 });
}

test('BRK-5: a slow stream on the embedded broker holds up itself alone, and keeps its order from one relay to the next', async () => {
  const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-slow-'));
  await run(() => connectEmbeddedBroker({ ...world, folder }));
  rmSync(folder, { recursive: true });
}, 180_000);

natsTest(
  'BRK-5: the same on NATS',
  async ({ endpoint }) => {
    const prefix = `s${randomBytes(4).toString('hex')}`;
    await run(() => connectJetStreamBroker({ ...world, log, prefix, servers: endpoint }));
  },
  180_000,
);
