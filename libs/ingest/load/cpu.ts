import type { Clock } from '@tidemark/kernel';
import { ConnectionBudget, type EventLoop } from './connection-budget.ts';
import { CpuQueue } from './cpu-queue.ts';

export const RETRY_AFTER = { msMin: 1000, msMax: 30_000 };

/** While the CPU is the limit, retries are spaced by the time of so many windows. */
const WINDOWS_PER_RETRY = 2;
/** While connections are scarce, they are spaced by this time, so that they take only half of the budget. */
const SCARCE_RETRY_GAP_MS = 10;

/** Shares ingest's own CPU between small posts, batches and new connections (OPS-4). */
export class Cpu {
  readonly connections: ConnectionBudget;
  /** They have their own rounds, so that a single event does not wait behind the windows of many batches. */
  readonly smallPosts: CpuQueue;
  readonly batches: CpuQueue;
  readonly #clock: Clock;
  #lastRetryAtMs = -Infinity;

  constructor(clock: Clock, loop: EventLoop) {
    this.#clock = clock;
    this.connections = new ConnectionBudget(clock, loop);
    this.smallPosts = new CpuQueue(clock, this.connections);
    this.batches = new CpuQueue(clock, this.connections);
  }

  /** Returns how long the sender of a refused post should wait. */
  scheduleRetryMs(): number {
    const windowMs = Math.max(this.batches.busyMsPerWindow, this.smallPosts.busyMsPerWindow);
    const gapMs = Math.max(WINDOWS_PER_RETRY * windowMs, this.connections.isLow ? SCARCE_RETRY_GAP_MS : 0);
    if (gapMs === 0) return RETRY_AFTER.msMin;
    const nowMs = this.#clock.monotonic();
    const retryAfterMs = Math.min(Math.max(this.#lastRetryAtMs - nowMs, 0) + gapMs, RETRY_AFTER.msMax);
    this.#lastRetryAtMs = nowMs + retryAfterMs;
    return Math.max(RETRY_AFTER.msMin, retryAfterMs);
  }
}
