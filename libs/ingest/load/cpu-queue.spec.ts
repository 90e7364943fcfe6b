import { setImmediate } from 'node:timers/promises';
import { ManualTime } from '@tidemark/kernel/testing';
import { CpuQueue } from './cpu-queue.ts';
import { Load } from './load.ts';

/** A queue whose event loop goes on only when `step` lets it. */
function manualQueue() {
  const time = new ManualTime();
  const loop = { connections: 0, resume: () => {} };
  const cpu = new CpuQueue(time, {
    serveOthers: () => new Promise((resolve) => (loop.resume = resolve)),
    acceptedConnections: () => loop.connections,
  });
  const step = async (ms: number, connections = 0) => {
    time.advance(ms);
    loop.connections += connections;
    loop.resume();
    await setImmediate();
  };
  const begun = { windows: 0 };
  const addWindows = (count: number) => {
    for (let nth = 0; nth < count; nth++) void cpu.wait(256).then(() => begun.windows++);
  };
  return { time, cpu, step, begun, addWindows };
}

test.each([
  [1, [17, 33]],
  [500, [5, 9]],
])('OPS-4: rounds that take %i ms are followed by rounds up to %j windows', async (ms, totals) => {
  const { step, begun, addWindows } = manualQueue();
  addWindows(40);
  for (const total of totals) {
    await step(ms);
    expect(begun.windows).toBe(total);
  }
});

test('OPS-4: the next round waits while connections are accepted, but only for a few of them', async () => {
  const { step, begun, addWindows } = manualQueue();
  addWindows(2);
  await step(1, 3);
  expect(begun.windows).toBe(1);
  await step(1, 3);
  expect(begun.windows).toBe(2);
});

test('OPS-4: retries are spaced only after a second in which windows have kept waiting', async () => {
  const { cpu, step, addWindows } = manualQueue();
  const lastOfManyRetriesMs = () => Array.from({ length: 1000 }, () => cpu.scheduleRetryMs()).at(-1);
  addWindows(12);
  await step(600);
  expect(lastOfManyRetriesMs()).toBe(1000);
  await step(600);
  expect([cpu.scheduleRetryMs(), lastOfManyRetriesMs()]).toEqual([1000, 30_000]);
  for (let nth = 0; nth < 3; nth++) await step(600);
  expect(lastOfManyRetriesMs()).toBe(1000);
});

test('OPS-4: batches stay in the line while eight wait for the CPU, and follow as soon as it has time', async () => {
  const { time, cpu, step } = manualQueue();
  const load = new Load(time, null, cpu);
  load.enter('t0', 1000, (progress) => {
    progress!.advance(256);
    progress!.end();
  });
  await step(1);
  const begun: number[] = [];
  for (const records of [...Array(30).fill(1000), 1]) load.enter('t0', records, () => begun.push(records));
  expect(begun).toEqual([1]);
  await step(1);
  expect(begun).toHaveLength(10);
  await step(1);
  expect(begun).toHaveLength(18);
});
