import type { Random, Sleeper } from './environment.ts';

/** The reason with which to cancel a timer. An abort without a reason builds an exception with a stack trace. */
export const WOKEN = 'woken';

/**
 * Lets callers sleep until something changes. To miss no change between a look and the wait, note `wakes` before the
 * look:
 *
 *     const seen = changes.wakes;
 *     if (!isThere()) await changes.wait(sleeper, ms, signal, seen); // Returns at once when wakeAll was called since.
 */
export class WaitQueue {
  readonly #waiting = new Set<AbortController>();
  #wakes = 0;

  /** Calls of `wakeAll` so far. */
  get wakes(): number {
    return this.#wakes;
  }

  /** Callers that wait now. */
  get size(): number {
    return this.#waiting.size;
  }

  wakeAll(): void {
    this.#wakes++;
    for (const waiting of this.#waiting) waiting.abort(WOKEN);
  }

  /**
   * Resolves at the first `wakeAll` after `seen` (default: after this call), after `ms`, or when `signal` aborts. Never
   * rejects.
   */
  async wait(sleeper: Sleeper, ms: number, signal?: AbortSignal, seen = this.#wakes): Promise<void> {
    if (this.#wakes !== seen || signal?.aborted) return;
    const woken = new AbortController();
    const wake = (): void => woken.abort(WOKEN);
    this.#waiting.add(woken);
    signal?.addEventListener('abort', wake, { once: true });
    await sleeper.sleep(ms, woken.signal);
    signal?.removeEventListener('abort', wake);
    this.#waiting.delete(woken);
  }
}

/** Lets at most `max` calls run at once; the others wait for their turn in the order of their calls. */
export class Semaphore {
  readonly #waiting = new Set<() => void>();
  #free: number;

  constructor(max: number) {
    this.#free = max;
  }

  /** A call whose signal aborts before its turn does not begin; this rejects with the signal's reason then. */
  async run<T>(call: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    signal?.throwIfAborted();
    if (this.#free > 0) this.#free--;
    else await this.#turn(signal);
    try {
      return await call();
    } finally {
      const [next] = this.#waiting;
      if (next === undefined) this.#free++;
      else next();
    }
  }

  #turn(signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const leave = (end: () => void): void => {
        this.#waiting.delete(begin);
        signal?.removeEventListener('abort', giveUp);
        end();
      };
      const begin = (): void => leave(resolve);
      const giveUp = (): void => leave(() => reject(signal?.reason));
      this.#waiting.add(begin);
      signal?.addEventListener('abort', giveUp);
    });
  }
}

/** Settles like `work`, or resolves to null after `ms`. The work then continues, and its result or error is ignored. */
export async function withTimeout<T>(sleeper: Sleeper, ms: number, work: Promise<T>): Promise<T | null> {
  const timer = new AbortController();
  try {
    return await Promise.race([work, sleeper.sleep(ms, timer.signal).then(() => null)]);
  } finally {
    timer.abort(WOKEN);
  }
}

export interface BackoffShape {
  /** Ceiling of the first wait, in milliseconds. */
  readonly baseMs: number;
  /** No wait is longer than this. */
  readonly ceilingMs: number;
}

/**
 * Full jitter: uniform in [0, min(ceilingMs, baseMs * 2^attempt)), attempt counted from 0.
 * Spreads out writers that lost the same race, so that they do not collide again.
 */
export function backoffMs(attempt: number, shape: BackoffShape, random: Random): number {
  const ceilingMs = Math.min(shape.ceilingMs, shape.baseMs * 2 ** Math.min(attempt, 30));
  return random.fraction() * ceilingMs;
}
