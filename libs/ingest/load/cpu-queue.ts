import { type Clock, WINDOW_RECORDS_MAX } from '@tidemark/kernel';

/** Windows that begin together share their commits. A longer round would only make their posts slower. */
const ROUND = { ms: 150, recordsMin: 4 * WINDOW_RECORDS_MAX, recordsMax: 16 * WINDOW_RECORDS_MAX };

/** A refusal costs about as much as 16 records. So those on new connections take about a quarter of the CPU at most. */
const RECORDS_PER_CONNECTION = 48;
/** While the CPU is the limit, retries are spaced so that their connections can be accepted. */
const RECORDS_PER_RETRY = 2 * WINDOW_RECORDS_MAX;
export const RETRY_AFTER = { msMin: 1000, msMax: 30_000 };

/** The CPU is the limit once windows have waited for it this long without a break. */
const BUSY_MS = 1000;

export interface EventLoop {
  /** Resolves after a few turns. */
  serveOthers(): Promise<void>;
  /** Counts from the start of the process. */
  acceptedConnections(): number;
}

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
 * Lets windows begin in rounds, and accepts the waiting connections after each (OPS-4). Node accepts one per turn of
 * the event loop. If all turns were long, an overload would wait in the kernel, where it cannot be refused.
 */
export class CpuQueue {
  readonly #clock: Clock;
  readonly #loop: EventLoop;
  /** Oldest first. */
  readonly #waiting = new Set<WaitingWindow>();
  /** Null while the queue is idle. */
  #rounds: Rounds | null = null;
  #lastRetryAtMs = -Infinity;

  constructor(clock: Clock, loop: EventLoop) {
    this.#clock = clock;
    this.#loop = loop;
  }

  /** A round takes no more windows once it has so many records. */
  get roundRecords(): number {
    return Math.min(ROUND.recordsMax, Math.max(ROUND.recordsMin, ROUND.ms / this.#msPerRecord));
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
    if (this.#rounds === null || this.#rounds.ms < BUSY_MS) return RETRY_AFTER.msMin;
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
      await this.#serveOthers(records / RECORDS_PER_CONNECTION);
      rounds.records += records;
      rounds.ms = this.#clock.monotonic() - sinceMs;
    }
    this.#rounds = null;
  }

  /** Goes on while connections are waiting, until so many are accepted. */
  async #serveOthers(connectionsMax: number): Promise<void> {
    const limit = this.#loop.acceptedConnections() + connectionsMax;
    for (;;) {
      const before = this.#loop.acceptedConnections();
      await this.#loop.serveOthers();
      const accepted = this.#loop.acceptedConnections();
      if (accepted === before || accepted >= limit) return;
    }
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
