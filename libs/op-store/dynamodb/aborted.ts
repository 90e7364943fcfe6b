import type { SendOptions } from '@tidemark/driver/dynamodb';

/** The caller no longer waits. */
export class Aborted extends Error {
  constructor() {
    super('unwanted');
  }
}

/**
 * The result of the calls, or Aborted as soon as the signal aborts, before or while they run. The calls get the signal
 * too, but are not waited for.
 */
export async function untilAborted<T>(
  signal: AbortSignal | undefined,
  calls: (options: SendOptions) => Promise<T>,
): Promise<T> {
  if (signal === undefined) return calls({});
  if (signal.aborted) throw new Aborted();
  let stop = (): void => {};
  const stopped = new Promise<never>((_, reject) => {
    stop = () => reject(new Aborted());
    signal.addEventListener('abort', stop, { once: true });
  });
  try {
    return await Promise.race([calls({ abortSignal: signal }), stopped]);
  } catch (thrown) {
    // An aborted call may reject first, with an error of its own.
    throw signal.aborted ? new Aborted() : thrown;
  } finally {
    signal.removeEventListener('abort', stop);
  }
}
