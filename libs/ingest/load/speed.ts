interface Period {
  readonly records: number;
  readonly ms: number;
}

/** A window has waited for others if it takes more than this multiple of the quickest one's time. */
export const QUICKEST_FACTOR = 1.5;
/** One that takes no more than this multiple has found the stores with room. */
const IDLE_FACTOR = 1.1;
/** A window that has taken longer than this has waited, however far away the stores are. */
const WINDOW_MS_MAX = 5000;
/** Stores that are far away show it by completing at least this many windows within the time of one. */
const PARALLEL_WINDOWS_MIN = 8;

/** The rate is measured over this many periods. Each ends with the first slow response after `PERIOD_MS`. */
const PERIODS = 8;
const PERIOD_MS = 500;
/** Measurements that are older than this belong to an earlier load. */
const MEMORY_MS = 10_000;

/** How fast the stores complete slow work. */
export class Speed {
  recordsPerMs = 0;
  readonly #periods: Period[] = [];
  #periodSinceMs: number;
  #periodRecords = 0;
  /** How long windows take. */
  #quickestMs = Infinity;
  #slowestMs = 0;

  constructor(nowMs: number) {
    this.#periodSinceMs = nowMs;
  }

  isCurrent(nowMs: number): boolean {
    return nowMs - this.#periodSinceMs < MEMORY_MS;
  }

  /** A window that takes up to this long has not waited for others. */
  get unqueuedMs(): number {
    return this.#quickestMs === Infinity ? 0 : QUICKEST_FACTOR * this.#quickestMs;
  }

  /** If many windows at once take about the same time, nothing shows that work waits for the stores. */
  isFarAway(windowRecords: number): boolean {
    // In the first period, the windows of a growing queue still take about the same time.
    if (this.#periods.length < 2 || this.#slowestMs > this.unqueuedMs) return false;
    return this.recordsPerMs * this.#quickestMs >= PARALLEL_WINDOWS_MIN * windowRecords;
  }

  /** If the last window has not waited, the stores may have room for more, and the average lags behind their rate. */
  rateAfter(lastWindowMs: number): number {
    if (this.#quickestMs === Infinity || lastWindowMs > IDLE_FACTOR * this.#quickestMs) return this.recordsPerMs;
    return Math.max(this.recordsPerMs, rateOf(this.#periods.slice(-1)));
  }

  recordWindow(ms: number): void {
    this.#quickestMs = Math.min(this.#quickestMs, ms, WINDOW_MS_MAX);
    this.#slowestMs = Math.max(this.#slowestMs, ms);
  }

  recordResponse(records: number, isRefusing: boolean, nowMs: number): void {
    this.#periodRecords += records;
    const ms = nowMs - this.#periodSinceMs;
    if (ms < PERIOD_MS) return;
    this.#periods.push({ records: this.#periodRecords, ms });
    if (this.#periods.length > PERIODS) this.#periods.shift();
    this.#periodSinceMs = nowMs;
    this.#periodRecords = 0;
    this.recordsPerMs = rateOf(isRefusing ? this.#periods : withoutPause(this.#periods));
  }
}

/** Leaves out the longest of several periods, because it may contain a pause. */
function withoutPause(periods: readonly Period[]): readonly Period[] {
  return periods.length === 1 ? periods : periods.toSorted((a, b) => b.ms - a.ms).slice(1);
}

function rateOf(periods: readonly Period[]): number {
  const records = periods.reduce((sum, period) => sum + period.records, 0);
  const ms = periods.reduce((sum, period) => sum + period.ms, 0);
  return records / ms;
}
