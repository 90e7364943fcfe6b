import { WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import type { CpuQueue } from './cpu-queue.ts';

/** Smaller posts do not wait for the CPU. To refuse a peak of them would take over a quarter of it. */
const RECORDS_MIN = 250;

/** The posts that have left one line, and whose first window waits for the CPU. */
export class FirstWindows {
  readonly #cpu: CpuQueue | null;
  readonly #onRoom: () => void;
  #records = 0;

  /** `onRoom` is called whenever a post has stopped waiting. */
  constructor(cpu: CpuQueue | null, onRoom: () => void) {
    this.#cpu = cpu;
    this.#onRoom = onRoom;
  }

  /** Half a round of them keeps the CPU busy. Further posts stay in the line, where they can be refused. */
  get areEnough(): boolean {
    return this.#cpu !== null && this.#records >= this.#cpu.roundRecords / 2;
  }

  get areCpuBound(): boolean {
    return this.#cpu !== null && this.#records > 0 && this.#cpu.isSaturated;
  }

  /** Calls `begin` when the CPU has time for the post. */
  add(postRecords: number, begin: () => void): void {
    if (this.#cpu === null || postRecords < RECORDS_MIN) return begin();
    const records = Math.min(postRecords, WINDOW_RECORDS_MAX);
    this.#records += records;
    void this.#cpu.wait(records).then(() => {
      this.#records -= records;
      begin();
      this.#onRoom();
    });
  }
}
