import { ManualTime } from '@tidemark/kernel/testing';
import { PoolQueue } from './pool-queue.ts';

/** A pool of one connection, and the outcomes of its calls in their order. */
function createPool(connect = async (_time: ManualTime) => {}) {
  const time = new ManualTime();
  const client = { release: (): void => queue.recordRelease(client, true) };
  const queue = new PoolQueue<{ release(): void }>({
    sleeper: time,
    where: 'Postgres',
    poolMax: 1,
    poolMaxSetting: 'SPEC_POOL_MAX',
    acquireTimeoutMs: 2000,
    busyTimeoutMs: 10_000,
    connect: () => connect(time).then(() => client),
  });
  const outcomes: string[] = [];
  const call = async (ms: number, isUrgent: boolean) => {
    await queue.acquire(isUrgent);
    await time.sleep(ms);
    client.release();
    outcomes.push(isUrgent ? 'urgent' : 'ok');
  };
  return {
    time,
    outcomes,
    start(count: number, ms: number, isUrgent = false): void {
      for (let i = 0; i < count; i++) call(ms, isUrgent).catch(({ message }: Error) => outcomes.push(message));
    },
    async pass(ms: number): Promise<void> {
      await new Promise((resolve) => setImmediate(resolve));
      for (let passedMs = 0; passedMs < ms; passedMs += 100) {
        time.advance(100);
        await new Promise((resolve) => setImmediate(resolve));
      }
    },
  };
}

test('OPS-1: probes go first, but take only every second place', async () => {
  const { start, pass, outcomes } = createPool();
  start(3, 100);
  start(4, 100, true);
  await pass(700);
  expect(outcomes).toEqual(['ok', 'urgent', 'ok', 'urgent', 'ok', 'urgent', 'urgent']);
});

test('a call waits longer while the database responds, and its error then names the size of the pool', async () => {
  const { start, pass, outcomes } = createPool();
  start(8, 1500);
  await pass(11_000);
  expect(outcomes.filter((outcome) => outcome !== 'ok')).toEqual([
    expect.stringContaining('responds, but no connection was free for 10000 ms: raise SPEC_POOL_MAX=1'),
  ]);
});

test('a call gives up early on a silent database, but not because this process was paused', async () => {
  const { start, pass, outcomes, time } = createPool();
  start(2, 60_000);
  time.advance(30_000);
  await pass(1000);
  expect(outcomes).toEqual([]);
  await pass(1000);
  expect(outcomes).toEqual([expect.stringContaining('has not responded on any connection')]);
});

test('a connection that fails, or is made after its call has timed out, frees its place', async () => {
  let attempts = 0;
  const { start, pass, outcomes } = createPool(async (time) => {
    await time.sleep(1500);
    if (++attempts === 1) throw new Error('refused');
  });
  start(2, 0);
  await pass(3000);
  start(1, 0);
  await pass(1500);
  expect(outcomes).toEqual(['refused', expect.stringContaining('has not responded'), 'ok']);
});
