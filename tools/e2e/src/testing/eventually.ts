import { until } from '@tidemark/kernel/testing';

/** Polls until the check stops throwing, and returns its result. After the timeout it rejects with the last failure. */
export async function eventually<T>(check: () => Promise<T>, timeoutMs = 90_000): Promise<T> {
  const endMs = performance.now() + timeoutMs;
  let result!: T;
  await until(async () => {
    try {
      result = await check();
      return true;
    } catch (error) {
      if (performance.now() > endMs) throw error;
      return false;
    }
  }, 100);
  return result;
}
