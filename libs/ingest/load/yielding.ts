import type { Clock } from '@tidemark/kernel';
import type { Backlog } from './backlog.ts';
import type { CpuQueue } from './cpu-queue.ts';
import { DEADLINE_MS } from './room.ts';

/** A window waits for at most this multiple of the time of the one before. So its post keeps a ninth of its speed. */
const WAIT_FACTOR = 8;
/** More large posts at once are not one import, and waiting could get them refused. */
const LARGE_POSTS_MAX = 4;
/** Small posts that take more than this multiple of a full window wait for something else, such as their queue. */
const SAME_STORES_FACTOR = 2;

/**
 * A wait is in vain if it leaves this fraction of the small posts. Then none begins for so long, unless their number
 * grows by the factor.
 */
const IN_VAIN = { leftFraction: 0.95, ms: 60_000, factor: 1.5 };

interface Wait {
  readonly untilMs: number;
  /** Their number at its start. */
  readonly smallPosts: number;
}

/** The next window of a large post. */
export interface NextWindow {
  /** The time of the window before. */
  readonly lastMs: number;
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
  readonly #waiting = new Map<NextWindow, Wait>();
  #inVain = { smallPosts: 0, atMs: -Infinity };

  constructor(parts: YieldingParts) {
    this.#parts = parts;
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /** Returns false if the window need not wait. Otherwise its `open` is called later. */
  holds(window: NextWindow): boolean {
    const small = this.#parts.small();
    const nowMs = this.#parts.clock.monotonic();
    if (!isNeeded(window, small) || !this.#mayHelp(window, small, nowMs)) return false;
    this.#waiting.set(window, { untilMs: nowMs + WAIT_FACTOR * window.lastMs, smallPosts: small.open.posts });
    this.#parts.onHold();
    return true;
  }

  /** Opens the windows that have waited long enough. */
  update(): void {
    if (this.isEmpty) return;
    const nowMs = this.#parts.clock.monotonic();
    const small = this.#parts.small();
    for (const [window, { untilMs, smallPosts }] of this.#waiting) {
      if (isNeeded(window, small)) {
        if (nowMs < untilMs) continue;
        // Refusals keep the number of posts steady, whether or not the wait helps.
        const isInVain = small.open.posts >= IN_VAIN.leftFraction * smallPosts && !small.isStrained(nowMs);
        if (isInVain) this.#inVain = { smallPosts: small.open.posts, atMs: nowMs };
      }
      this.#waiting.delete(window);
      window.open();
    }
  }

  #mayHelp({ lastMs, postMs }: NextWindow, small: Backlog, nowMs: number): boolean {
    const isCpuFull = (this.#parts.cpu?.busyMsPerWindow ?? 0) > 0;
    if (!isCpuFull && small.inStores.speed!.windowMs > SAME_STORES_FACTOR * lastMs) return false;
    // In an overload, each wait lasts to its end. A batch that can still be on time must not miss its deadline by that.
    if (small.isStrained(nowMs)) return postMs > DEADLINE_MS;
    return nowMs - this.#inVain.atMs >= IN_VAIN.ms || small.open.posts > IN_VAIN.factor * this.#inVain.smallPosts;
  }
}

const isNeeded = ({ pool }: NextWindow, small: Backlog): boolean =>
  small.isBehind && pool.open.posts <= LARGE_POSTS_MAX;
