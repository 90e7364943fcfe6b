import { type Clock, WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import type { Backlog } from './backlog.ts';
import { type LineParts, type PostProgress, beginPost } from './begun-post.ts';
import type { CpuQueue } from './cpu-queue.ts';
import { FirstWindows } from './first-windows.ts';
import { type Newcomer, refuserInFlood } from './flood.ts';
import { Plateau } from './growth.ts';
import type { Window } from './in-stores.ts';
import { type Lane, Lanes } from './lanes.ts';
import { PostCount, windowsOf } from './post-count.ts';
import { DEADLINE_MS } from './room.ts';
import type { Yielding } from './yielding.ts';

/** A post that has waited less is late only because of the stores, so a newer one would be late too. */
const LATE_WAIT_MS_MIN = 1500;
/** Windows wait for each other if they take twice their unqueued time, and this much more. */
const CROWDED_MS = 100;

/** With more waiting tenants, each turn goes to the best of so many, in rotation. This bounds the cost of a post. */
const LANES_PER_TURN = 32;

/** Gets null if the post is refused. */
export type OnTurn = (progress: PostProgress | null) => void;

interface WaitingPost {
  readonly count: PostCount;
  readonly sinceMs: number;
  readonly onTurn: OnTurn;
}

/** A post that can leave the line. The one with the lowest rank does so first. */
interface Turn {
  readonly lane: Lane;
  readonly post: WaitingPost;
  readonly rank: number;
  /** Null if the post may begin. */
  readonly refusedBy: Backlog | null;
}

/**
 * The posts of one size class that have not begun (OPS-4). They begin oldest first while the stores have room. A late
 * post lets newer ones pass for a limited time. So ingest keeps its rate even before it can tell a peak from a burst,
 * and refuses the late post only if it was a peak.
 */
export class Line {
  readonly #clock: Clock;
  readonly #smaller: Line | null;
  #larger: Line | null = null;
  readonly #plateau = new Plateau();
  readonly #firstWindows: FirstWindows;
  readonly #lanes: Lanes;
  readonly #parts: LineParts;
  /** Oldest first. Only lanes with waiting posts are listed. */
  readonly #waiting = new Map<Lane, WaitingPost[]>();

  /** `smaller` is the line of the next smaller size class. */
  constructor(clock: Clock, yielding: Yielding, cpu: CpuQueue | null, smaller: Line | null) {
    const firstWindows = new FirstWindows(cpu, () => this.#move());
    this.#clock = clock;
    this.#firstWindows = firstWindows;
    this.#lanes = new Lanes({ plateau: this.#plateau, firstWindows, imposedMs: () => this.#imposedMs() });
    this.#parts = {
      clock,
      lanes: this.#lanes,
      yielding,
      isOwnWait: (window, nowMs) => !this.#isCrowdedBySmaller(window, nowMs) && !this.#isBehindImport(),
      move: () => this.#move(),
    };
    this.#smaller = smaller;
    if (smaller !== null) smaller.#larger = this;
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /** The backlog of the tenants that do not lag. */
  get common(): Backlog {
    return this.#lanes.common;
  }

  isUsedBy(tenant: string): boolean {
    return this.#lanes.isUsedBy(tenant, this.#clock.monotonic());
  }

  /** True if a post of this class would only push another one out of the line. */
  refuses(tenant: string): boolean {
    const nowMs = this.#clock.monotonic();
    const refusing = this.#lanes.refusingFor(tenant, { records: Infinity, waitedMs: 0 }, nowMs);
    const backlog = refusing.find((full) => full.hasReserve(0, nowMs));
    if (backlog !== undefined) backlog.recordRefusal(nowMs);
    return backlog !== undefined;
  }

  refusesInFlood(post: Newcomer): boolean {
    const nowMs = this.#clock.monotonic();
    const backlog = refuserInFlood(this.#lanes, post, nowMs);
    backlog?.recordRefusal(nowMs);
    return backlog !== null;
  }

  enter(tenant: string, records: number, onTurn: OnTurn): void {
    const post = { count: PostCount.of(records), sinceMs: this.#clock.monotonic(), onTurn };
    const lane = this.#lanes.add(tenant, post.count, post.sinceMs);
    this.#plateau.recordArrival(this.#lanes.openPosts, post.sinceMs);
    const posts = this.#waiting.get(lane) ?? [];
    posts.push(post);
    this.#waiting.set(lane, posts);
    this.#move();
  }

  /** Looks at every waiting tenant. */
  tick(): void {
    for (let lanes = this.#waiting.size; lanes > 0; lanes -= LANES_PER_TURN) this.#move();
  }

  /** Begins or refuses each post whose turn has come. */
  #move(): void {
    for (let turn = this.#nextTurn(); turn !== null; turn = this.#nextTurn()) {
      const { lane, post, refusedBy } = turn;
      const posts = this.#waiting.get(lane)!;
      posts.splice(posts.indexOf(post), 1);
      if (posts.length === 0) this.#waiting.delete(lane);
      for (const { waiting } of lane.backlogs) waiting.subtract(post.count);
      if (refusedBy === null) {
        const progress = beginPost(this.#parts, lane, post.count);
        this.#firstWindows.add(() => post.onTurn(progress));
        continue;
      }
      refusedBy.recordRefusal(this.#clock.monotonic());
      for (const { open } of lane.backlogs) open.subtract(post.count);
      post.onTurn(null);
    }
  }

  #nextTurn(): Turn | null {
    const nowMs = this.#clock.monotonic();
    let next: Turn | null = null;
    const rotates = this.#waiting.size > LANES_PER_TURN;
    let lanes = 0;
    for (const [lane, posts] of this.#waiting) {
      if (lanes++ === LANES_PER_TURN) break;
      if (rotates) {
        this.#waiting.delete(lane);
        this.#waiting.set(lane, posts);
      }
      // No post of the lane ranks before the arrival of its oldest one.
      if (next !== null && next.rank <= posts[0]!.sinceMs) continue;
      const turn = this.#turnIn(lane, posts, nowMs);
      if (turn !== null && (next === null || turn.rank < next.rank)) next = turn;
    }
    return next;
  }

  #turnIn(lane: Lane, posts: readonly WaitingPost[], nowMs: number): Turn | null {
    const oldest = posts[0]!;
    const { records } = oldest.count;
    const waitedMs = nowMs - oldest.sinceMs;
    const windowMs = Math.max(lane.inStores.speed?.windowMs ?? 0, lane.pool.expectedWindowMs());
    const isLate = ({ sinceMs, count }: WaitingPost) =>
      nowMs - sinceMs + windowMs * windowsOf(count.records) > DEADLINE_MS;

    const candidate = { records, waitedMs };
    const mustWait = this.#lanes.mustWait(lane, candidate, nowMs);
    const refuses = (backlog: Backlog) =>
      mustWait
        ? backlog.isOverloaded(waitedMs, nowMs) && (isLate(oldest) || backlog.hasReserve(records, nowMs))
        : isLate(oldest) && backlog.isRefusing(nowMs) && backlog.hasBetterUse(records);
    const sharesOverload = this.#lanes.sharesOverload(lane, candidate, nowMs);
    const refusedBy = this.#lanes.judgesOf(lane, nowMs).findLast(refuses) ?? (sharesOverload ? lane : undefined);
    if (refusedBy !== undefined) return { lane, post: oldest, rank: oldest.sinceMs, refusedBy };
    if (mustWait) return null;

    // A late post ranks as if it had arrived at its deadline.
    const lateRank = oldest.sinceMs + DEADLINE_MS;
    const timely = posts.find((post) => !isLate(post));
    if (timely !== undefined && timely.sinceMs < lateRank)
      return { lane, post: timely, rank: timely.sinceMs, refusedBy: null };
    // Until then, a late batch does not take the room of one that is yet to arrive.
    const isLateBatch = records > WINDOW_RECORDS_MAX && waitedMs > LATE_WAIT_MS_MIN;
    if (isLateBatch && nowMs < lateRank && lane.pool.hasBetterUse(records)) return null;
    return { lane, post: oldest, rank: lateRank, refusedBy: null };
  }

  #imposedMs(): number {
    if (this.#larger === null) return 0;
    const { speed, count } = this.#larger.#lanes.common.inStores;
    const imposedMs = speed === null ? 0 : Math.min(speed.windowMs, count * speed.unqueuedMs);
    return Math.max(imposedMs, this.#larger.#imposedMs());
  }

  /** Small posts must not take the time of its windows for the distance of the stores. It would then not yield. */
  #isBehindImport(): boolean {
    return this.#smaller === null && this.#imposedMs() > 0;
  }

  /** True if smaller posts have filled the stores, and used more of them than the window. */
  #isCrowdedBySmaller(window: Window, nowMs: number): boolean {
    if (this.#smaller === null) return false;
    if (this.#smaller.#isCrowdedBySmaller(window, nowMs)) return true;
    const { speed, respondedAtMs } = this.#smaller.#lanes.common.inStores;
    if (speed === null || respondedAtMs < window.sinceMs) return false;
    if (speed.recordsPerMs * (nowMs - window.sinceMs) <= WINDOW_RECORDS_MAX) return false;
    return speed.windowMs > 2 * speed.unqueuedMs + CROWDED_MS;
  }
}
