import { ManualCpu } from '../testing/manual-cpu.ts';
import { Load } from './load.ts';

function withWindows(count: number, records = 256, queue: 'batches' | 'smallPosts' = 'batches', connectionsBefore = 0) {
  const loop = new ManualCpu();
  loop.counters.connections = connectionsBefore;
  const begun = { windows: 0 };
  for (let nth = 0; nth < count; nth++) void loop.cpu[queue].wait(records).then(() => begun.windows++);
  return { loop, begun };
}

test.each([
  [256, 1, [17, 33]],
  [256, 500, [5, 9]],
  [1, 1, [129, 257]],
  [1, 500, [129, 257]],
  [1, 50, [129, 257, 514]],
])('OPS-4: rounds of windows of %i that take %i ms are followed by rounds up to %j', async (records, ms, totals) => {
  const { loop, begun } = withWindows(2000, records);
  for (const total of totals) {
    await loop.step(ms);
    expect(begun.windows).toBe(total);
  }
});

test.each([
  [256, 2],
  [128, 1],
])('OPS-4: without credit, a window of %i records is followed by %i calls for connections', async (records, calls) => {
  const { loop, begun } = withWindows(2, records, 'batches', 1000);
  for (let call = 1; call <= calls; call++) {
    await loop.step(1, 3);
    expect(begun.windows).toBe(call === calls ? 2 : 1);
  }
});

test.each(['batches', 'smallPosts'] as const)('OPS-4: retries are spaced once %s have kept waiting', async (queue) => {
  const { loop } = withWindows(12, 256, queue);
  const lastOfManyRetriesMs = () => Array.from({ length: 1000 }, () => loop.cpu.scheduleRetryMs()).at(-1);
  await loop.step(600);
  expect(lastOfManyRetriesMs()).toBe(1000);
  await loop.step(600);
  expect([loop.cpu.scheduleRetryMs(), lastOfManyRetriesMs()]).toEqual([1000, 30_000]);
  for (let nth = 0; nth < 3; nth++) await loop.step(600);
  expect(lastOfManyRetriesMs()).toBe(1000);
});

test('OPS-4: retries are also spaced while connections are scarce', () => {
  const { cpu, counters } = new ManualCpu();
  counters.connections = 400;
  expect(Array.from({ length: 500 }, () => cpu.scheduleRetryMs()).at(-1)).toBe(5000);
});

test('OPS-4: batches stay in the line while eight wait for the CPU, and a single event passes them', async () => {
  const loop = new ManualCpu();
  const load = new Load(loop.time, null, loop.cpu);
  load.enter('t0', 1000, (progress) => {
    progress!.advance(256);
    progress!.end();
  });
  await loop.step(1);
  const begun: number[] = [];
  for (const records of [...Array(30).fill(1000), 1]) load.enter('t0', records, () => begun.push(records));
  await Promise.resolve();
  expect(begun).toEqual([1000, 1]);
  await loop.step(1);
  expect(begun).toHaveLength(10);
  await loop.step(1);
  expect(begun).toHaveLength(18);
});

test.each(['enter', 'enterOneByOne'] as const)('OPS-4: %s lets a small post wait for its round', async (enter) => {
  const loop = new ManualCpu();
  const load = new Load(loop.time, null, loop.cpu);
  let begun = 0;
  for (let nth = 0; nth < 10; nth++) load[enter](`t${nth}`, 2, () => begun++);
  await Promise.resolve();
  expect(begun).toBe(1);
  await loop.step(1);
  expect(begun).toBeGreaterThan(1);
});
