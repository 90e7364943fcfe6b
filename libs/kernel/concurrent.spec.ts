import { forEachConcurrent, mapConcurrent } from './concurrent.ts';

describe('calls in parallel', () => {
  it('RLY-5: answer in the order of their items, and never more at once than allowed', async () => {
    let [running, most] = [0, 0];
    const call = async (n: number): Promise<number> => {
      most = Math.max(most, ++running);
      for (let i = 0; i <= n % 5; i++) await null;
      running--;
      return n * 2;
    };
    const items = Array.from({ length: 40 }, (_, i) => i);
    expect(await mapConcurrent(items, 7, call)).toEqual(items.map((n) => n * 2));
    expect(most).toBe(7);
    expect(await mapConcurrent([], 7, call)).toEqual([]);
  });

  it('OPS-6: end with the first that fails, and none begins after it', async () => {
    const begun: number[] = [];
    const call = async (n: number): Promise<void> => {
      begun.push(n);
      if (n === 1) throw new Error('one');
      for (let i = 0; i < 9; i++) await null;
    };
    await expect(mapConcurrent([0, 1, 2, 3, 4, 5], 2, call)).rejects.toThrow('one');
    for (let i = 0; i < 99; i++) await null;
    expect(begun).toEqual([0, 1]);
  });
});

test('the first failure is reported only after the running calls have ended', async () => {
  const slow = Promise.withResolvers<void>();
  const calls = [() => slow.promise, () => Promise.reject(new Error('first'))];
  const failure = mapConcurrent(calls, 2, (call) => call()).catch((thrown: Error) => thrown.message);
  for (let i = 0; i < 99; i++) await null;
  expect(await Promise.race([failure, 'waiting'])).toBe('waiting');
  slow.reject(new Error('second'));
  expect(await failure).toBe('first');
});

test('a source that fails is not taken for one that has ended', async () => {
  async function* source(): AsyncGenerator<number> {
    yield 1;
    throw new Error('no page');
  }
  await expect(forEachConcurrent(source(), 3, async () => {})).rejects.toThrow('no page');
});
