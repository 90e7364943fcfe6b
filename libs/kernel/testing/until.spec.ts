import { until } from './until.ts';

const { openWaits } = globalThis as unknown as { openWaits: Set<Error> };

test('it lets timers run, and ends when the condition holds', async () => {
  let isDone = false;
  setTimeout(() => (isDone = true));
  await until(async () => isDone);
  expect([isDone, openWaits.size]).toEqual([true, 0]);
});

test('an error of the condition is not retried', async () => {
  const condition = jest.fn().mockRejectedValueOnce(new Error('refused')).mockResolvedValue(true);
  await expect(until(condition)).rejects.toThrow('refused');
  expect(openWaits.size).toBe(0);
});

test('when the test environment ends the wait, the error quotes the condition', async () => {
  const queue = { isEmpty: false };
  const waiting = until(() => queue.isEmpty);
  openWaits.clear();
  await expect(waiting).rejects.toThrow(/^this never became true: .*queue\.isEmpty$/);
});
