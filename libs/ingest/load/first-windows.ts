import { type Clock, WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import type { CpuQueue } from './cpu-queue.ts';

/** A smaller post costs little more than its refusal, so it does not wait for the CPU. */
const RECORDS_MIN = 16;
/** So many records in each round keep the CPU busy. */
const ENOUGH_RECORDS = 8 * WINDOW_RECORDS_MAX;
/** The CPU is the limit once first windows have waited for it this long without a break. */
const CPU_BOUND_MS = 1000;

/** The posts that have left one line, and whose first window waits for the CPU. */
export class FirstWindows {
  readonly #cpu: CpuQueue | null;
  readonly #clock: Clock;
  readonly #onRoom: () => void;
  #records = 0;
  #sinceMs = 0;

  /** `onRoom` is called whenever a post has stopped waiting. */
  constructor(cpu: CpuQueue | null, clock: Clock, onRoom: () => void) {
    this.#cpu = cpu;
    this.#clock = clock;
    this.#onRoom = onRoom;
  }

  /** If so, further posts stay in the line, where they can be refused. */
  get areEnough(): boolean {
    return this.#records >= ENOUGH_RECORDS;
  }

  get areCpuBound(): boolean {
    return this.#records > 0 && this.#clock.monotonic() - this.#sinceMs >= CPU_BOUND_MS;
  }

  /** Calls `begin` when the CPU has time for the post. */
  add(postRecords: number, begin: () => void): void {
    if (this.#cpu === null || postRecords < RECORDS_MIN) return begin();
    const records = Math.min(postRecords, WINDOW_RECORDS_MAX);
    if (this.#records === 0) this.#sinceMs = this.#clock.monotonic();
    this.#records += records;
    void this.#cpu.wait(records).then(() => {
      this.#records -= records;
      begin();
      this.#onRoom();
    });
  }
}
