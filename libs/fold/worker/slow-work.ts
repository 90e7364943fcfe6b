import type { Sleeper } from '@tidemark/kernel';

/** How long a round waits for one turn, or for one part of a background task. */
const SLOW_MS = 250;
/**
 * Each slow task holds a page in memory, and perhaps a connection. Beyond this number, or if they use the whole pool,
 * the other streams wait too. A slow rebuild always delays other rebuilds.
 */
const SLOW_MAX = 4;

/** Lets slow work run on beyond its round, so that a stream that waits, as for a lock, does not delay the others. */
export class SlowWork {
  readonly #sleeper: Sleeper;
  readonly #running = new Set<Promise<void>>();

  constructor(sleeper: Sleeper) {
    this.#sleeper = sleeper;
  }

  /**
   * Resolves when `work` has ended, or is left to run on. In that case it calls `onSlow`, and at the end of the work
   * the function which that returns. `work` must not reject.
   */
  async waitFor(work: Promise<void>, onSlow: () => () => void): Promise<void> {
    const ended = new AbortController();
    // Without a reason, each abort would build an error with its stack.
    const ending = work.then(() => ended.abort('ended'));
    await this.#sleeper.sleep(SLOW_MS, ended.signal);
    while (!ended.signal.aborted && this.#running.size >= SLOW_MAX) await Promise.race([ending, ...this.#running]);
    if (ended.signal.aborted) return;
    const onEnd = onSlow();
    const running: Promise<void> = ending.then(() => {
      this.#running.delete(running);
      onEnd();
    });
    this.#running.add(running);
  }

  /** Resolves when the work that runs now has ended. */
  async finish(): Promise<void> {
    await Promise.all(this.#running);
  }
}
