import type { Clock } from '@tidemark/kernel';
import type { Backlog } from './backlog.ts';
import type { CpuQueue } from './cpu-queue.ts';
import { DEADLINE_MS } from './room.ts';

/** A window waits for at most this multiple of the time of the one before. So its post keeps a ninth of its speed. */
const WAIT_FACTOR = 8;
/** Small posts that take more than this multiple of a full window wait for something else, such as their queue. */
const SAME_STORES_FACTOR = 2;

/**
 * A wait is in vain if it leaves this fraction of the small posts. Then none begins for so long, unless their number
 * grows by the factor.
 */
const IN_VAIN = { leftFraction: 0.95, ms: 60_000, factor: 1.5 };

/** The next window of a large post. */
export interface NextWindow {
  /** The time of the window before. */
  readonly lastMs: number;
  /** `smallPosts` before that window. */
  readonly smallPostsBefore: number;
  /** How long ago its post began. */
  readonly postMs: number;
  /** The backlog that its post is in. */
  readonly pool: Backlog;
  readonly open: () => void;
}

export interface YieldingParts {
  readonly clock: Clock;
  /** The backlog of small posts. */
  readonly small: () => Backlog;
  /** Where they wait for the CPU. */
  readonly cpu: CpuQueue | null;
  /** From then on, `update` must be called regularly. */
  readonly onHold: () => void;
}

/**
 * Lets an import wait between two windows until small posts have caught up (OPS-4). A store serves its calls in their
 * order. So an import would take half of it, and get the small posts refused if they need more than the other half.
 */
export class Yielding {
  readonly #parts: YieldingParts;
  /** With the time at which each has waited long enough. */
  readonly #waiting = new Map<NextWindow, number>();
  /** The number of small posts when a window was last held. */
  #smallPostsAtHold = 0;
  #inVain = { smallPosts: 0, atMs: -Infinity };

  constructor(parts: YieldingParts) {
    this.#parts = parts;
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  get smallPosts(): number {
    return this.#parts.small().open.posts;
  }

  /** Returns false if the window need not wait. Otherwise its `open` is called later. */
  holds(window: NextWindow): boolean {
    const small = this.#parts.small();
    const nowMs = this.#parts.clock.monotonic();
    if (!isNeeded(window, small, nowMs) || !this.#mayHelp(window, small, nowMs)) return false;
    this.#waiting.set(window, nowMs + WAIT_FACTOR * window.lastMs);
    this.#smallPostsAtHold = small.open.posts;
    this.#parts.onHold();
    return true;
  }

  /** Opens the windows that have waited long enough. */
  update(): void {
    if (this.isEmpty) return;
    const nowMs = this.#parts.clock.monotonic();
    const small = this.#parts.small();
    for (const [window, untilMs] of this.#waiting) {
      if (isNeeded(window, small, nowMs)) {
        if (nowMs < untilMs) continue;
        if (this.#wasInVain(window, small, nowMs)) this.#inVain = { smallPosts: small.open.posts, atMs: nowMs };
      }
      this.#waiting.delete(window);
      window.open();
    }
  }

  #wasInVain({ pool }: NextWindow, small: Backlog, nowMs: number): boolean {
    // The number of small posts says nothing while refusals keep it steady, or while other imports go on.
    if (small.isStrained(nowMs) || this.#waiting.size < pool.open.posts) return false;
    return small.open.posts >= IN_VAIN.leftFraction * this.#smallPostsAtHold;
  }

  #mayHelp({ lastMs, smallPostsBefore, postMs }: NextWindow, small: Backlog, nowMs: number): boolean {
    const isCpuFull = (this.#parts.cpu?.busyMsPerWindow ?? 0) > 0;
    const smallMs = Math.max(small.inStores.speed!.windowMs, small.inStores.silentMs(nowMs));
    if (!isCpuFull && smallMs > SAME_STORES_FACTOR * lastMs) return false;
    // In an overload, each wait lasts to its end. A batch that can still be on time must not miss its deadline by that.
    if (small.isStrained(nowMs)) return postMs > DEADLINE_MS;
    // A window can also be slow because of its own queue.
    if (!isCpuFull && small.open.posts <= smallPostsBefore) return false;
    return nowMs - this.#inVain.atMs >= IN_VAIN.ms || small.open.posts > IN_VAIN.factor * this.#inVain.smallPosts;
  }
}

/** Waiting must not get the large posts refused instead. */
const isNeeded = ({ pool }: NextWindow, small: Backlog, nowMs: number): boolean =>
  small.isBehind && !pool.isGrowing && !pool.isStrained(nowMs);
