import { DEADLINE_MS } from './room.ts';
import type { Speed } from './speed.ts';

/** The stores have spare capacity once their rate has fallen to this fraction. */
const RATE_FRACTION = 0.8;
/** Posts that take this long are on time even if the stores get twice as full. */
const QUICK_POST_MS = DEADLINE_MS / 2;
const DRAIN_MS_MAX = 60_000;
const INTERVAL_MS = 30_000;

/** A backlog after a response. */
interface State {
  readonly speed: Speed;
  readonly windowsPerPost: number;
  /** Of all tenants in its pool, because others take up the capacity that one leaves. */
  readonly poolRecordsPerMs: number;
  readonly isRefusing: boolean;
}

/**
 * If the stores become quicker during an overload, the unqueued time is too high, and the limit keeps them so full that
 * this never shows. So when even the posts in the stores are late, no post begins until either their windows are quick
 * or the stores have spare capacity.
 */
export class Drain {
  #start: { readonly atMs: number; readonly recordsPerMs: number } | null = null;
  #endedAtMs = -Infinity;

  get isActive(): boolean {
    return this.#start !== null;
  }

  update({ speed, windowsPerPost, poolRecordsPerMs, isRefusing }: State, nowMs: number): void {
    const postMs = speed.windowMs * windowsPerPost;
    if (this.#start === null) {
      const isDue = isRefusing && postMs > DEADLINE_MS && nowMs - this.#endedAtMs >= INTERVAL_MS;
      if (isDue) this.#start = { atMs: nowMs, recordsPerMs: poolRecordsPerMs };
      return;
    }
    const isQuick = postMs < QUICK_POST_MS;
    const hasSpareCapacity = poolRecordsPerMs < RATE_FRACTION * this.#start.recordsPerMs;
    if (isRefusing && !isQuick && !hasSpareCapacity && nowMs - this.#start.atMs < DRAIN_MS_MAX) return;
    // The long average lags too far behind to show it.
    if (isQuick) speed.unqueuedMs = Math.min(speed.unqueuedMs, speed.windowMs);
    this.#start = null;
    this.#endedAtMs = nowMs;
  }
}
