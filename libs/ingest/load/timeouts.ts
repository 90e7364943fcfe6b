/** Most senders that have left a post after this long have timed out. */
const TIMEOUT_MS = 10_000;
/** After this long without a timeout, the limit is tried again. */
const MEMORY_MS = 60_000;

/** A post that had begun, and has ended. */
export interface EndedPost {
  readonly records: number;
  readonly beganMs: number;
  readonly hasSenderLeft: boolean;
}

/**
 * Usually one more post than the stores need may begin, which shows whether they have spare capacity. With batches that
 * take many seconds each, that one can make all of them time out. So once that has happened, only as many begin as can
 * end in time (OPS-4).
 */
export class Timeouts<Tenant> {
  #postsMax = Infinity;
  #last: { readonly tenant: Tenant; readonly atMs: number } | null = null;
  #areShared = false;

  postsMax(nowMs: number): number {
    return this.#last !== null && nowMs - this.#last.atMs < MEMORY_MS ? this.#postsMax : Infinity;
  }

  /** True if they have hit several tenants. Then one tenant's queue is not the cause. */
  areShared(nowMs: number): boolean {
    return this.#areShared && this.postsMax(nowMs) < Infinity;
  }

  record(tenant: Tenant, { records, beganMs, hasSenderLeft }: EndedPost, recordsPerMs: number, nowMs: number): void {
    const ms = nowMs - beganMs;
    // With one more post beside it, it would still have been on time.
    if (ms * (1 + 1 / this.#postsMax) < TIMEOUT_MS) this.#last = null;
    if (!hasSenderLeft || ms < TIMEOUT_MS) return;
    this.#areShared = this.postsMax(nowMs) < Infinity && (this.#areShared || this.#last?.tenant !== tenant);
    this.#last = { tenant, atMs: nowMs };
    this.#postsMax = Math.max(1, Math.floor((recordsPerMs * TIMEOUT_MS) / records));
  }
}
