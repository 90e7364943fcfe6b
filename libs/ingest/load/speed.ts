/** The averages cover one round of the windows in the stores, and at least this many windows. */
const WINDOWS_MIN = 4;
/** The lowest of short averages would be far below the true one if times vary. So the unqueued time uses this span. */
const LONG_SPAN_MS = 2000;

/** A window has taken `ms`. Meanwhile the stores have completed `records`, its own included. */
export interface Sample {
  readonly ms: number;
  readonly records: number;
}

/** How fast the stores complete windows. */
export class Speed {
  /** The average time of a window. */
  windowMs: number;
  /** The time of a window that waits for no other. */
  unqueuedMs: number;
  /** Like `recordsPerMs`, but follows the last window. */
  latestRecordsPerMs: number;
  #longWindowMs: number;
  #records: number;
  #samples = 1;

  constructor({ ms, records }: Sample, unqueuedMs: number) {
    this.windowMs = ms;
    this.#longWindowMs = ms;
    this.unqueuedMs = unqueuedMs;
    this.latestRecordsPerMs = records / ms;
    this.#records = records;
  }

  /** This is the capacity of the stores only if windows wait for each other. */
  get recordsPerMs(): number {
    return this.#records / this.windowMs;
  }

  record({ ms, records }: Sample, windowsInStores: number): void {
    // One quick window, such as one of duplicates, must not open the stores to the whole line.
    this.latestRecordsPerMs = ms > this.windowMs ? records / ms : Math.max(this.recordsPerMs, records / this.windowMs);
    this.#samples++;
    const weightFor = (windows: number) => 1 / Math.max(WINDOWS_MIN, Math.min(this.#samples, windows));
    const weight = weightFor(windowsInStores);
    this.windowMs += weight * (ms - this.windowMs);
    this.#records += weight * (records - this.#records);
    const longWeight = weightFor(windowsInStores * Math.max(1, LONG_SPAN_MS / this.#longWindowMs));
    this.#longWindowMs += longWeight * (ms - this.#longWindowMs);
    this.unqueuedMs = Math.min(this.unqueuedMs, this.#longWindowMs, 2 * this.windowMs);
  }

  /** The last window has waited for no other. So if it was slow, the stores have moved further away. */
  recordUnqueued(ms: number): void {
    this.unqueuedMs = Math.max(this.unqueuedMs, Math.min(ms, this.#longWindowMs));
  }
}
