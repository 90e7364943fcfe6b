import { WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import type { CpuQueue } from './cpu-queue.ts';

/** The posts that have left one line, and whose first window waits for the CPU. */
export class FirstWindows {
  readonly #cpu: CpuQueue | null;
  readonly #onRoom: () => void;
  #count = 0;

  /** Without a `cpu`, none waits. `onRoom` is called whenever one has stopped waiting. */
  constructor(cpu: CpuQueue | null, onRoom: () => void) {
    this.#cpu = cpu;
    this.#onRoom = onRoom;
  }

  /** Half a round of them keeps the CPU busy. Further posts stay in the line, where they can be refused. */
  get areEnough(): boolean {
    return this.#cpu !== null && this.#count * WINDOW_RECORDS_MAX >= this.#cpu.roundRecords / 2;
  }

  /** Calls `begin` when the CPU has time for the window. */
  add(begin: () => void): void {
    if (this.#cpu === null) return begin();
    this.#count++;
    void this.#cpu.wait(WINDOW_RECORDS_MAX).then(() => {
      this.#count--;
      begin();
      this.#onRoom();
    });
  }
}
