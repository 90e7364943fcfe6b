import { WINDOW_RECORDS_MAX } from '@tidemark/kernel';

/** Windows that begin together share their commits. More than this would only make a turn of the event loop longer. */
const ROUND_RECORDS = 16 * WINDOW_RECORDS_MAX;

/**
 * A pause accepts up to three connections. To refuse a post on one costs about as much as to store 16 records. So these
 * refusals take at most a fifth of the CPU.
 */
const RECORDS_PER_PAUSE = 192;

interface WaitingWindow {
  readonly records: number;
  readonly begin: () => void;
}

/**
 * Lets windows begin in rounds, with pauses after each (OPS-4). Node accepts one connection per turn of the event loop.
 * If all turns were long, an overload would wait in the kernel, where it can be neither counted nor refused. A pause
 * with nothing else to do takes microseconds.
 */
export class CpuQueue {
  readonly #pause: () => Promise<void>;
  /** Oldest first. */
  readonly #waiting = new Set<WaitingWindow>();
  #isRunning = false;

  constructor(pause: () => Promise<void>) {
    this.#pause = pause;
  }

  /** Resolves when a window of so many records may begin. */
  wait(records: number): Promise<void> {
    return new Promise((begin) => {
      this.#waiting.add({ records, begin });
      if (!this.#isRunning) void this.#run();
    });
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#waiting.size > 0) {
      const pauses = Math.max(1, Math.round(this.#beginRound() / RECORDS_PER_PAUSE));
      for (let nth = 0; nth < pauses; nth++) await this.#pause();
    }
    this.#isRunning = false;
  }

  /** Returns the records of the round. */
  #beginRound(): number {
    let records = 0;
    for (const window of this.#waiting) {
      if (records >= ROUND_RECORDS) break;
      this.#waiting.delete(window);
      records += window.records;
      window.begin();
    }
    return records;
  }
}
