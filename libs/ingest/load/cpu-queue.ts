import { type Clock, WINDOW_RECORDS_MAX } from '@tidemark/kernel';

/** Windows that begin together share their commits. A longer round would only make their posts slower. */
const ROUND = { ms: 150, recordsMax: 16 * WINDOW_RECORDS_MAX };

/**
 * A pause accepts up to three connections. To refuse a post on one costs about as much as to store 16 records. So these
 * refusals take at most about a quarter of the CPU.
 */
const RECORDS_PER_PAUSE = 128;
/** While the CPU is the limit, retries are spaced so that the pauses can accept their connections. */
const RECORDS_PER_RETRY = 2 * WINDOW_RECORDS_MAX;
export const RETRY_AFTER = { msMin: 1000, msMax: 30_000 };

/** The CPU is the limit once windows have waited for it this long without a break. */
const BUSY_MS = 1000;

interface WaitingWindow {
  readonly records: number;
  readonly begin: () => void;
}

/** The rounds that have ended since the queue was last idle. */
interface Rounds {
  ms: number;
  records: number;
}

/**
 * Lets windows begin in rounds, with pauses after each (OPS-4). Node accepts one connection per turn of the event loop.
 * If all turns were long, an overload would wait in the kernel, where it can be neither counted nor refused. A pause
 * with nothing else to do takes microseconds.
 */
export class CpuQueue {
  readonly #clock: Clock;
  readonly #pause: () => Promise<void>;
  /** Oldest first. */
  readonly #waiting = new Set<WaitingWindow>();
  /** Null while the queue is idle. */
  #rounds: Rounds | null = null;
  #lastRetryAtMs = -Infinity;

  constructor(clock: Clock, pause: () => Promise<void>) {
    this.#clock = clock;
    this.#pause = pause;
  }

  /** True if the CPU limits the rate, and not the stores. */
  get isSaturated(): boolean {
    return this.#rounds !== null && this.#rounds.ms >= BUSY_MS;
  }

  /** A round takes no more windows once it has so many records. */
  get roundRecords(): number {
    return Math.min(ROUND.recordsMax, ROUND.ms / this.#msPerRecord);
  }

  get #msPerRecord(): number {
    return this.#rounds === null || this.#rounds.ms === 0 ? 0 : this.#rounds.ms / this.#rounds.records;
  }

  /** Resolves when a window of so many records may begin. */
  wait(records: number): Promise<void> {
    return new Promise((begin) => {
      this.#waiting.add({ records, begin });
      if (this.#rounds === null) void this.#run();
    });
  }

  /** Returns how long the sender of a refused post should wait. */
  scheduleRetryMs(): number {
    if (!this.isSaturated) return RETRY_AFTER.msMin;
    const nowMs = this.#clock.monotonic();
    const retryAtMs = Math.max(this.#lastRetryAtMs, nowMs) + RECORDS_PER_RETRY * this.#msPerRecord;
    const retryAfterMs = Math.min(retryAtMs - nowMs, RETRY_AFTER.msMax);
    this.#lastRetryAtMs = nowMs + retryAfterMs;
    return Math.max(RETRY_AFTER.msMin, retryAfterMs);
  }

  async #run(): Promise<void> {
    const rounds = { ms: 0, records: 0 };
    const sinceMs = this.#clock.monotonic();
    this.#rounds = rounds;
    while (this.#waiting.size > 0) {
      const records = this.#beginRound();
      const pauses = Math.max(1, Math.round(records / RECORDS_PER_PAUSE));
      for (let nth = 0; nth < pauses; nth++) await this.#pause();
      rounds.records += records;
      rounds.ms = this.#clock.monotonic() - sinceMs;
    }
    this.#rounds = null;
  }

  /** Returns the records of the round. */
  #beginRound(): number {
    let records = 0;
    for (const window of this.#waiting) {
      if (records >= this.roundRecords) break;
      this.#waiting.delete(window);
      records += window.records;
      window.begin();
    }
    return records;
  }
}
