export interface Size {
  readonly works: number;
  readonly records: number;
}

/** A step of growth multiplies the number of works by this factor, and adds this much to the wait. */
const STEP_FACTOR = 1.1;
const STEP_WAIT_MS = 400;
/** A few records also come together by chance, so they must add a longer wait. */
const FEW_RECORDS = 12;
const FEW_RECORDS_WAIT_MS = 1500;
/** All growth within this time is one step. */
const STEP_MS = 500;

/** Growth that is older than this belongs to an earlier load. */
const MEMORY_MS = 10_000;
/** Lasting growth is remembered longer, because a slow rise needs time to exceed what chance or a pause explains. */
const LASTING_MEMORY_MS = 20_000;
const LASTING_STEPS = 3;

/**
 * Counts the steps in which a backlog has grown. Each step needs a slow response since the step before. Works and
 * records must both grow, because a few more single events beside a batch, or a larger batch, are no new load.
 */
export class Growth {
  /** The largest size up to the end of the last step. */
  readonly #high: { works: number; records: number };
  #steps = 0;
  #stepAtMs = -Infinity;
  #highAtMs = -Infinity;
  /** The records at the start of the last step. */
  #stepRecords = 0;
  #responseAtMs = -Infinity;

  constructor({ works, records }: Size) {
    this.#high = { works, records };
  }

  recentSteps(nowMs: number): number {
    const memoryMs = this.#steps >= LASTING_STEPS ? LASTING_MEMORY_MS : MEMORY_MS;
    return nowMs - this.#stepAtMs < memoryMs ? this.#steps : 0;
  }

  /** True if there have recently been more works than before, even if that was no step. */
  hasRecentHigh(nowMs: number): boolean {
    return nowMs - this.#highAtMs < MEMORY_MS;
  }

  /** True if the backlog has shrunk so far that its growth is over. */
  hasReceded({ works }: Size): boolean {
    return works < this.#high.works / 2;
  }

  recordResponse(nowMs: number): void {
    this.#responseAtMs = nowMs;
  }

  recordSize({ works, records }: Size, recordsPerMs: number, nowMs: number): void {
    const high = this.#high;
    if (works > high.works) this.#highAtMs = nowMs;
    const mayStep = this.#responseAtMs > this.#stepAtMs && nowMs - this.#stepAtMs >= STEP_MS;
    if (mayStep) {
      const waitMs = records - this.#stepRecords < FEW_RECORDS ? FEW_RECORDS_WAIT_MS : STEP_WAIT_MS;
      if (works <= STEP_FACTOR * high.works || records <= high.records + recordsPerMs * waitMs) return;
      this.#steps = this.recentSteps(nowMs) + 1;
      this.#stepAtMs = nowMs;
      this.#stepRecords = records;
    }
    high.works = Math.max(high.works, works);
    high.records = Math.max(high.records, records);
  }
}
