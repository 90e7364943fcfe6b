import type { Clock, Sleeper } from '@tidemark/kernel';

/** The events of a tenant that have not become ops yet. */
interface QueueReading {
  readonly pending: number | bigint;
  readonly oldestMs: number;
}

export interface QueueWaitOptions {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly sleeper: Sleeper;
  /** Resolves to null if the caller has no access to the queue. */
  readonly read: () => Promise<QueueReading | null>;
  readonly onWait?: (pending: number) => void;
  /** Ends the wait with its reason. */
  readonly signal?: AbortSignal | undefined;
}

const POLL_MS = 100;
/** The age of a queued event is only as exact as the clocks of the servers. */
const SKEW_MS = 1000;
const STALLED_MS = 60_000;

/**
 * Waits until the events that a tenant had queued before the call are ops or dead letters. Later events may go on
 * arriving. A backlog of any length passes, but a queue that stands still for a minute is `stalled`.
 */
export async function waitForQueued(options: QueueWaitOptions): Promise<'passed' | 'stalled' | 'no_access'> {
  const { clock, sleeper, read, onWait, signal } = options;
  const startedMs = clock.monotonic();
  let moved = { atMs: startedMs, pending: Infinity, queuedAtMs: -Infinity };
  for (; ; await sleeper.sleep(POLL_MS, signal)) {
    if (signal?.aborted) throw signal.reason;
    const requestedMs = clock.monotonic();
    const queued = await read();
    if (queued === null) return 'no_access';
    const pending = Number(queued.pending);
    // An age of 0 proves nothing: it is also reported while a clock is behind the time of the oldest event.
    const queuedAtMs = queued.oldestMs > 0 ? requestedMs - queued.oldestMs : startedMs;
    if (pending === 0 || queuedAtMs > startedMs + SKEW_MS) return 'passed';
    onWait?.(pending);
    const atMs = clock.monotonic();
    if (pending < moved.pending || queuedAtMs >= moved.queuedAtMs + SKEW_MS) moved = { atMs, pending, queuedAtMs };
    else if (atMs - moved.atMs > STALLED_MS) return 'stalled';
  }
}
