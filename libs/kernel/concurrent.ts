/** Like `forEachConcurrent`, and returns the results in the order of the items. */
export async function mapConcurrent<T, R>(
  items: readonly T[],
  callsMax: number,
  call: (item: T) => Promise<R>,
): Promise<R[]> {
  const results: R[] = [];
  await forEachConcurrent(items.entries(), Math.min(callsMax, items.length), async ([at, item]) => {
    results[at] = await call(item);
  });
  return results;
}

/**
 * Runs at most `callsMax` calls at once. After a failure it starts no new call, waits for those that are running, and
 * rejects with the first failure.
 */
export async function forEachConcurrent<T>(
  items: IteratorObject<T> | AsyncGenerator<T>,
  callsMax: number,
  call: (item: T) => Promise<void>,
): Promise<void> {
  const failures: unknown[] = [];
  const work = async (): Promise<void> => {
    for await (const item of items) {
      if (failures.length > 0) return;
      try {
        await call(item);
      } catch (thrown) {
        return void failures.push(thrown);
      }
    }
  };
  await Promise.all(Array.from({ length: callsMax }, () => work().catch((thrown: unknown) => failures.push(thrown))));
  if (failures.length > 0) throw failures[0];
}
