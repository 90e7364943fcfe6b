import { SeededRandom } from './testing/index.ts';
import { ManualTime } from './testing/index.ts';
import { backoffMs, WaitQueue, withTimeout } from './waiting.ts';

let time: ManualTime;
let queue: WaitQueue;
beforeEach(() => {
  time = new ManualTime();
  queue = new WaitQueue();
});

test('wakes all waiting callers, and none that wait later', async () => {
  const first = [queue.wait(time, 1000), queue.wait(time, 1000)];
  expect(queue.size).toBe(2);
  queue.wakeAll();
  await Promise.all(first);
  expect(queue.size).toBe(0);
  void queue.wait(time, 1000);
  expect([queue.size, time.sleepers]).toEqual([1, 1]);
});

test('a change since the caller looked ends the wait before it begins', async () => {
  const seen = queue.wakes;
  queue.wakeAll();
  await queue.wait(time, 1000, undefined, seen);
  expect(time.sleepers).toBe(0);
});

test('a wait ends with its time', async () => {
  const waited = queue.wait(time, 1000);
  time.advance(1000);
  await waited;
  expect(queue.size).toBe(0);
});

test('a wait ends with its signal, at once if that has aborted before', async () => {
  const stop = new AbortController();
  const waited = queue.wait(time, 1000, stop.signal);
  stop.abort();
  await waited;
  await queue.wait(time, 1000, stop.signal);
  expect([queue.size, time.sleepers]).toEqual([0, 0]);
});

const shape = { baseMs: 10, ceilingMs: 1000 };

test('the wait is spread over the whole range, which doubles up to its ceiling', () => {
  const random = new SeededRandom(1);
  for (const [attempt, ceilingMs] of [0, 1, 2, 6, 7, 100].map((n) => [n, Math.min(1000, 10 * 2 ** n)] as const)) {
    const waits = Array.from({ length: 200 }, () => backoffMs(attempt, shape, random));
    expect(Math.max(...waits)).toBeLessThan(ceilingMs);
    expect(Math.max(...waits)).toBeGreaterThan(ceilingMs * 0.9);
    expect(Math.min(...waits)).toBeLessThan(ceilingMs * 0.1);
  }
});

test('withTimeout settles like work that is in time, and ends its timer', async () => {
  const signals: (AbortSignal | undefined)[] = [];
  const sleep = (ms: number, signal?: AbortSignal): Promise<void> => {
    signals.push(signal);
    return time.sleep(ms, signal);
  };
  expect(await withTimeout({ sleep }, 10, Promise.resolve(7))).toBe(7);
  await expect(withTimeout({ sleep }, 10, Promise.reject(new Error('down')))).rejects.toThrow('down');
  expect(signals.map((signal) => signal?.aborted)).toEqual([true, true]);
});

test('withTimeout resolves to null for work that is late', async () => {
  const result = withTimeout(time, 10, new Promise(() => {}));
  time.advance(10);
  expect(await result).toBeNull();
});
