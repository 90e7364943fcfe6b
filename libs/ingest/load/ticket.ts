import type { Clock } from '@tidemark/kernel';
import type { Account } from './account.ts';

export interface PostSize {
  /** May be an estimate. */
  readonly records: number;
  /** The post never counts as more records than this. */
  readonly weightMax: number;
}

/** A post's place in the stores. The accounts count the post and its remaining records until it ends. */
export class Ticket {
  readonly #accounts: readonly Account[];
  readonly #weightMax: number;
  readonly #clock: Clock;
  readonly #onEnd: () => void;
  #recordsLeft = 0;

  constructor(accounts: readonly Account[], size: PostSize, clock: Clock, onEnd: () => void) {
    this.#accounts = accounts;
    this.#weightMax = size.weightMax;
    this.#clock = clock;
    this.#onEnd = onEnd;
    this.#update(1, size.records);
  }

  /** Reports records that the stores have completed or failed. It may follow `end`, if another window has thrown. */
  advance(records: number): void {
    this.#update(0, Math.max(0, this.#recordsLeft - records));
    for (const { completed } of this.#accounts) completed.add(records, this.#clock.monotonic());
  }

  /** Gives the place back. Call it once, however the post has ended. */
  end(): void {
    this.#update(-1, 0);
    this.#onEnd();
  }

  #update(postsChange: number, recordsLeft: number): void {
    const weightChange = Math.min(recordsLeft, this.#weightMax) - Math.min(this.#recordsLeft, this.#weightMax);
    this.#recordsLeft = recordsLeft;
    for (const account of this.#accounts) account.add(postsChange, weightChange, this.#clock.monotonic());
  }
}
