import { DEADLINE_MS } from './room.ts';
import type { Speed } from './speed.ts';

/** The stores have spare capacity once their rate has fallen to this fraction. */
const RATE_FRACTION = 0.7;
/** Posts that take this long are on time even if the stores get twice as full. */
const QUICK_POST_MS = DEADLINE_MS / 2;
const INTERVAL_MS = 20_000;

/**
 * If the stores become quicker during an overload, the unqueued time is too high, and the limit keeps them so full that
 * this never shows. So when even the posts in the stores are late, no post begins until either their windows are quick
 * or the stores have spare capacity.
 */
export class Drain {
  /** The rate at its start. Null between two drains. */
  #recordsPerMs: number | null = null;
  #endedAtMs = -Infinity;

  get isActive(): boolean {
    return this.#recordsPerMs !== null;
  }

  /** Call it after each response. */
  update(speed: Speed, windowsPerPost: number, isOverloaded: boolean, nowMs: number): void {
    const postMs = speed.windowMs * windowsPerPost;
    if (this.#recordsPerMs === null) {
      const isDue = isOverloaded && postMs > DEADLINE_MS && nowMs - this.#endedAtMs >= INTERVAL_MS;
      if (isDue) this.#recordsPerMs = speed.recordsPerMs;
      return;
    }
    const isQuick = postMs < QUICK_POST_MS;
    const hasSpareCapacity = speed.recordsPerMs < RATE_FRACTION * this.#recordsPerMs;
    if (isOverloaded && !isQuick && !hasSpareCapacity) return;
    // The long average lags too far behind to show it.
    speed.unqueuedMs = Math.min(speed.unqueuedMs, speed.windowMs);
    this.#recordsPerMs = null;
    this.#endedAtMs = nowMs;
  }
}
