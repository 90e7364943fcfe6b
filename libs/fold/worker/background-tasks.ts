import { type BackoffShape, type Clock, type Logger, type Random, asFault, backoffMs } from '@tidemark/kernel';

/** Does a part of the work. Returns the milliseconds until the next part, or null if it is done. */
type Chore = (signal?: AbortSignal) => Promise<number | null>;

interface Pending {
  readonly name: string;
  readonly work: Chore;
  dueAtMs: number;
  failures: number;
}

/** Further chores are dropped. Their work is found again later. */
const CHORES_MAX = 10_000;
const RETRY: BackoffShape = { baseMs: 500, ceilingMs: 30_000 };

/**
 * Background work that no change in the log triggers. One part of one chore runs at a time, in turn, so that folding is
 * hardly slowed down.
 */
export class BackgroundTasks {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #log: Pick<Logger, 'info' | 'warn'>;
  readonly #pending = new Map<string, Pending>();
  #isRunning = false;

  constructor(clock: Clock, random: Random, log: Pick<Logger, 'info' | 'warn'>) {
    this.#clock = clock;
    this.#random = random;
    this.#log = log;
  }

  get size(): number {
    return this.#pending.size;
  }

  /** Does nothing if a chore with that name is pending. */
  add(name: string, work: Chore): void {
    if (this.#pending.size >= CHORES_MAX || this.#pending.has(name)) return;
    this.#pending.set(name, { name, work, dueAtMs: this.#clock.monotonic(), failures: 0 });
  }

  /** Ends the pause of a pending chore. */
  wake(name: string): void {
    const chore = this.#pending.get(name);
    if (chore !== undefined) chore.dueAtMs = this.#clock.monotonic();
  }

  nextDueMs(nowMs: number): number {
    if (this.#isRunning) return Infinity;
    let nextMs = Infinity;
    for (const { dueAtMs } of this.#pending.values()) nextMs = Math.min(nextMs, Math.max(0, dueAtMs - nowMs));
    return nextMs;
  }

  /**
   * Runs one part of the chore that has waited longest, if one is due. A failed part is logged and tried again later.
   */
  async tick(signal?: AbortSignal): Promise<void> {
    const nowMs = this.#clock.monotonic();
    const chore = [...this.#pending.values()].find(({ dueAtMs }) => dueAtMs <= nowMs);
    if (!chore || this.#isRunning || signal?.aborted) return;
    this.#isRunning = true;
    this.#pending.delete(chore.name);
    try {
      const nextMs = await chore.work(signal);
      chore.failures = 0;
      if (nextMs === null) return;
      chore.dueAtMs = this.#clock.monotonic() + nextMs;
    } catch (thrown) {
      const fields = { chore: chore.name, reason: asFault(thrown).message };
      this.#log.warn(fields, 'background work failed and will be retried');
      chore.dueAtMs = this.#clock.monotonic() + backoffMs(++chore.failures, RETRY, this.#random);
    } finally {
      this.#isRunning = false;
    }
    this.#pending.set(chore.name, chore);
  }
}
