import type { Clock } from './environment.ts';

/** Batches stay small for this long after a small write. Writes that are further apart wait for a large transaction. */
const QUIET_MS = 60_000;

/**
 * How many ops of a backlog may be written together. Ops with random keys each change a page of an index, so they cost
 * far less in large transactions. But whoever writes a few ops meanwhile has to wait for such a transaction. So batches
 * are large only while no other stream has small writes.
 *
 * Batches do not grow on DynamoDB, or in a rebuild without projections. With retention or an archive, appends grow only
 * in a log with packs, because other cuts would fall behind.
 */
export class BatchSize {
  readonly small: number;
  readonly large: number;
  readonly #clock: Clock;
  #last = { stream: null as string | null, atMs: -Infinity };
  /** The time of the last small write to a stream other than that of `#last`. */
  #otherAtMs = -Infinity;

  constructor(clock: Clock, small: number, large = small) {
    this.#clock = clock;
    this.small = small;
    this.large = large;
  }

  /** The batches of `stream` itself may stay large, because a stream that has just caught up writes small ones too. */
  noteSmallWrite(stream: string | null = null): void {
    if (stream !== this.#last.stream) this.#otherAtMs = this.#last.atMs;
    this.#last = { stream, atMs: this.#clock.monotonic() };
  }

  of(stream: string): number {
    const smallAtMs = stream === this.#last.stream ? this.#otherAtMs : this.#last.atMs;
    return this.#clock.monotonic() - smallAtMs < QUIET_MS ? this.small : this.large;
  }
}
