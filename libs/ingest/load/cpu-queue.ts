import { type Clock, WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import type { ConnectionBudget } from './connection-budget.ts';

/** Windows that begin together share their commits. A longer round would only make their posts slower. */
const ROUND = { ms: 150, recordsMin: 4 * WINDOW_RECORDS_MAX, recordsMax: 16 * WINDOW_RECORDS_MAX };
/** Cheap posts get long rounds. Otherwise an import would leave too little CPU time for the single events beside it. */
const ROUND_WINDOWS = { min: 128, max: 512 };

/** Refusals on so many new connections cost a third as much as a full window. A peak of batches needs fewer. */
const CONNECTIONS_PER_WINDOW = 5.3;
/** A new connection costs about as much as so many records. */
const RECORDS_PER_CONNECTION = 16;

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
  windows: number;
}

/** Lets windows begin in rounds, so that the event loop has short turns for new connections between them (OPS-4). */
export class CpuQueue {
  readonly #clock: Clock;
  readonly #connections: ConnectionBudget;
  /** Oldest first. */
  readonly #waiting = new Set<WaitingWindow>();
  /** Null while the queue is idle. */
  #rounds: Rounds | null = null;

  constructor(clock: Clock, connections: ConnectionBudget) {
    this.#clock = clock;
    this.#connections = connections;
  }

  /** A round takes no more windows once it has so many records. */
  get roundRecords(): number {
    return Math.min(ROUND.recordsMax, Math.max(ROUND.recordsMin, ROUND.ms / this.#msPerRecord));
  }

  /** The time that a window takes on average. 0 unless the CPU is the limit. */
  get busyMsPerWindow(): number {
    return this.#rounds === null || this.#rounds.ms < BUSY_MS ? 0 : this.#rounds.ms / this.#rounds.windows;
  }

  get #roundWindows(): number {
    const rounds = this.#rounds;
    if (rounds === null || rounds.ms < ROUND.ms) return ROUND_WINDOWS.min;
    return Math.min(ROUND_WINDOWS.max, Math.max(ROUND_WINDOWS.min, (ROUND.ms * rounds.windows) / rounds.ms));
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

  async #run(): Promise<void> {
    const rounds = { ms: 0, records: 0, windows: 0 };
    const sinceMs = this.#clock.monotonic();
    this.#rounds = rounds;
    while (this.#waiting.size > 0) {
      const sizes = this.#beginRound();
      const isCheap = sumOf(sizes) < RECORDS_PER_CONNECTION * sizes.length;
      await this.#connections.acceptWaiting(sumOf(sizes.map(connectionsPaidBy)), isCheap);
      rounds.records += sumOf(sizes);
      rounds.windows += sizes.length;
      rounds.ms = this.#clock.monotonic() - sinceMs;
    }
    this.#rounds = null;
  }

  /** Returns the records of each window of the round. */
  #beginRound(): number[] {
    const sizes = [];
    let records = 0;
    for (const window of this.#waiting) {
      if (records >= this.roundRecords || sizes.length >= this.#roundWindows) break;
      this.#waiting.delete(window);
      records += window.records;
      sizes.push(window.records);
      window.begin();
    }
    return sizes;
  }
}

const sumOf = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0);

/** Less than in proportion: a peak of much smaller posts takes all that it gets, and still cannot be refused whole. */
function connectionsPaidBy(records: number): number {
  return CONNECTIONS_PER_WINDOW * (records / WINDOW_RECORDS_MAX) ** 2;
}
