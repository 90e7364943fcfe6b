import { ManualTime } from '@tidemark/kernel/testing';
import { passManualTime } from '../testing/index.ts';
import { PacedNotifier } from './paced-notifier.ts';

/** After 200 publishes a second, in the middle of a pause. */
async function busyQueue() {
  const time = new ManualTime();
  const closed = new AbortController();
  const sentAtMs: number[] = [];
  const notifier = new PacedNotifier(() => sentAtMs.push(time.monotonic()), time, time, closed.signal);
  while (time.monotonic() < 1350) {
    notifier.published(1);
    await passManualTime(time, 5);
  }
  return { time, closed, sentAtMs, notifier };
}

test('a busy queue is announced ten times a second, also after its last publish', async () => {
  const { time, sentAtMs } = await busyQueue();
  await passManualTime(time, 50);
  await passManualTime(time, 1000);
  expect(sentAtMs.slice(-7)).toEqual([990, 995, 1000, 1100, 1200, 1300, 1400]);
  expect(time.sleepers).toBe(0);
});

test('after a silence each publish is announced at once', async () => {
  const { time, sentAtMs, notifier } = await busyQueue();
  await passManualTime(time, 650);
  notifier.published(1);
  notifier.published(1);
  expect(sentAtMs.slice(-2)).toEqual([2000, 2000]);
});

test('a batch does not wait for the end of a pause', async () => {
  const { sentAtMs, notifier } = await busyQueue();
  notifier.published(100);
  expect(sentAtMs.at(-1)).toBe(1350);
});

test('the close announces what waits, and leaves no timer', async () => {
  const { time, closed, sentAtMs } = await busyQueue();
  closed.abort();
  await passManualTime(time, 0);
  expect([sentAtMs.at(-1), time.sleepers]).toEqual([1350, 0]);
});
