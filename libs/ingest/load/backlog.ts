import { WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import { BestRate } from './best-rate.ts';
import { Drain } from './drain.ts';
import type { FirstWindows } from './first-windows.ts';
import { Growth, type Plateau } from './growth.ts';
import { InStores, type Response, type Window } from './in-stores.ts';
import { PostCount, windowsOf } from './post-count.ts';
import { DEADLINE_MS, SATURATION_FACTOR, hasRoom } from './room.ts';

/** Measurements that are older than this belong to an earlier load. */
export const MEMORY_MS = 10_000;

/** A post begins after it has waited this long for silent stores, so that it learns of their failure. */
const SILENCE_MS_MAX = 8000;
/** A large post need not wait for posts that are all this many times larger. */
const LARGER_FACTOR = 4;
/**
 * So many posts within this time of an empty backlog are a burst. If they were a peak, each would be so quick that all
 * fit into the stores.
 */
const BURST = { posts: 8, ms: 1000 };
/** With fewer posts than a burst has, the stores may serve one at a time. The last must still end within this time. */
const SERIAL_MS_MAX = 7000;
/** Below this multiple of the time that larger posts impose, a few small ones add little to it. */
const FEW_IMPOSED_FACTOR = 3;
/** After this long on a plateau, throughput matters more than the deadline, and larger posts count as this size. */
const PLATEAU = { ms: 8000, windowsPerPost: 4 };

/** A backlog is behind if it has more posts and more work than this, and than this multiple of the unqueued time. */
const BEHIND = { posts: 2, ms: 250, unqueuedFactor: 2 };

/** An overload begins when a post has waited for `heldMs`, and lasting growth has added so many posts and this wait. */
const OVERLOAD = { heldMs: 4000, posts: 4, waitMs: 7000 };
/** After so long a wait, the stores count as saturated. If they were once slower, their windows do not show it. */
const SATURATED_WAIT_MS = 20_000;
/** The wait of an overload assumes at least this fraction of the best recent rate. The rest may be chance. */
const BEST_RATE_FRACTION = 0.8;
/** A pause adds its length to that wait, up to this much, until the backlog is empty. */
const PAUSE_ALLOWANCE_MS_MAX = 2000;
/** Up to this multiple of the time that larger posts impose, the backlog's own windows are not the cause. */
const IMPOSED_FACTOR = 1.4;
/** A window is stuck if it has taken twice the average time, and this much more. */
const STUCK_MS = 1000;
/** An overload has ended when no post has been refused for this long. */
const CALM_MS = 5000;
/** During an overload, the line keeps posts for this long, so that the stores are never idle. */
const RESERVE_MS = 1500;
/** Retries would flood the stores in a moment of speed. So the assumed rate of an overload rises slowly. */
const RISE = { factor: 1.5, doublingMs: 3000 };

/** What a backlog knows of the posts outside it. */
export interface Surroundings {
  readonly plateau: Plateau;
  readonly firstWindows: FirstWindows;
  /** How long a window takes just because the windows of larger posts are in the stores. */
  imposedMs(): number;
}

/** A post that is about to begin. */
export interface Candidate {
  readonly records: number;
  readonly waitedMs: number;
}

/** The posts of one size class that wait for the same stores, in the line or in the stores (OPS-4). */
export class Backlog {
  /** In the line or in the stores. */
  readonly open = new PostCount();
  readonly waiting = new PostCount();
  readonly inStores = new InStores();
  /** The records of the open posts that are done. */
  storedRecords = 0;
  readonly #surroundings: Surroundings;
  readonly #drain = new Drain();
  #growth = new Growth(0);
  #bestRate = new BestRate();
  #refusedAtMs = -Infinity;
  /** When one of its posts was last refused, which may be due to the overload of only that post's lane. */
  #strainedAtMs = -Infinity;
  #strainedRecordsPerMs = 0;

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings;
  }

  /** The time of a window that waits for no other of this backlog. */
  get unqueuedMs(): number {
    return Math.max(this.inStores.speed?.unqueuedMs ?? 0, this.#surroundings.imposedMs());
  }

  /** Those of its posts that a burst or a pause does not explain. */
  get lastingPosts(): number {
    return this.#growth.lastingPosts(this.open.posts);
  }

  /** True if enough posts have piled up for an overload. */
  get isGrowing(): boolean {
    return this.lastingPosts >= OVERLOAD.posts;
  }

  /** `waiting` are those of the `open` posts that are in the line. */
  add(open: PostCount, waiting: PostCount, nowMs: number): void {
    if (this.open.posts === 0) {
      this.#growth = new Growth(nowMs);
      if (nowMs - this.inStores.respondedAtMs > MEMORY_MS) {
        this.inStores.speed = null;
        this.#bestRate = new BestRate();
      }
    }
    this.open.add(open);
    this.waiting.add(waiting);
    this.#growth.recordArrival(this.open.posts);
  }

  /** For a post that has ended after so many records. */
  remove(post: PostCount, storedRecords: number): void {
    this.open.subtract(post);
    this.storedRecords -= storedRecords;
  }

  complete(window: Window, response: Response): void {
    const { nowMs } = response;
    const { windowsPerPost } = this.open;
    const speed = this.inStores.complete(window, response, this.unqueuedMs, windowsPerPost);
    this.storedRecords += response.records;
    this.#bestRate.record(speed.recordsPerMs, nowMs);
    this.#growth.recordResponse(this.open.posts, nowMs);
    this.#drain.update(speed, windowsPerPost, this.isStrained(nowMs), nowMs);
  }

  /** True if the post has to wait. */
  isFull({ records, waitedMs }: Candidate, nowMs: number): boolean {
    const { inStores } = this;
    const [oldest] = inStores.windows();
    if (oldest === undefined || inStores.isFailing) return false;
    if (Math.min(waitedMs, inStores.silentMs(nowMs)) >= SILENCE_MS_MAX) return false;
    if (this.#surroundings.firstWindows.areEnough || inStores.count >= this.postsMax(nowMs)) return true;
    const windowRecords = Math.min(records, WINDOW_RECORDS_MAX);
    // A rate that was measured with single events says little about one large window.
    const aheadRecords = inStores.records - Math.max(0, oldest.records - windowRecords);
    if (this.isStrained(nowMs)) {
      if (this.#drain.isActive) return true;
    } else if (this.#needsNoRoom(records, aheadRecords, oldest, nowMs)) {
      return false;
    }
    if (inStores.speed === null) return aheadRecords >= WINDOW_RECORDS_MAX;
    const isOnPlateau = nowMs - Math.max(this.#surroundings.plateau.sinceMs, this.#strainedAtMs) >= PLATEAU.ms;
    return !hasRoom({
      aheadRecords,
      windowRecords,
      windowsPerPost: Math.min(this.open.windowsPerPost, isOnPlateau ? PLATEAU.windowsPerPost : Infinity),
      recordsPerMs: Math.min(inStores.speed.latestRecordsPerMs, this.#recordsPerMsMax(nowMs)),
      unqueuedMs: this.unqueuedMs,
      imposedMs: this.#surroundings.imposedMs(),
    });
  }

  /** How long a window would take if one more post began. */
  expectedWindowMs(): number {
    const { speed, count } = this.inStores;
    if (speed === null) return 0;
    if (count === 0 || !this.#isSaturated()) return speed.windowMs;
    return Math.max(speed.windowMs, (this.inStores.records * (1 + 1 / count)) / speed.recordsPerMs);
  }

  isRefusing(nowMs: number): boolean {
    return nowMs - this.#refusedAtMs < CALM_MS;
  }

  /** True if it refuses posts, or one of its lanes does. */
  isStrained(nowMs: number): boolean {
    return nowMs - this.#strainedAtMs < CALM_MS;
  }

  /**
   * A long backlog alone is no overload: it must also have kept growing while saturated stores responded. That rules
   * out a burst, a pause, and senders that wait for each response.
   */
  isOverloaded(waitedMs: number, nowMs: number): boolean {
    if (this.isRefusing(nowMs)) return true;
    const { open } = this;
    const { speed, pause } = this.inStores;
    const [oldest] = this.inStores.windows();
    if (speed === null || oldest === undefined || waitedMs < OVERLOAD.heldMs) return false;
    if (waitedMs < SATURATED_WAIT_MS && !this.#isSaturated()) return false;
    // The growth may come from a paused queue, while others respond.
    if (nowMs - oldest.sinceMs > 2 * speed.windowMs + STUCK_MS) return false;
    const recordsPerMs = Math.max(speed.recordsPerMs, BEST_RATE_FRACTION * this.#bestRate.recordsPerMs);
    // The batches of a burst take turns, so none may end for a long time, however much of them is done.
    const storedMs = Math.max(0, this.storedRecords / recordsPerMs - DEADLINE_MS / 2);
    const lastingMs = (this.lastingPosts * open.records) / open.posts / recordsPerMs - storedMs;
    const ownMs = (open.windowsPerPost - 1) * this.unqueuedMs;
    const pauseMs = pause.endMs > this.#growth.sinceMs ? Math.min(pause.ms, PAUSE_ALLOWANCE_MS_MAX) : 0;
    return this.isGrowing && lastingMs > OVERLOAD.waitMs + ownMs + pauseMs;
  }

  /** True if its posts wait for long, and not just because the stores are far away. */
  get isBehind(): boolean {
    const { speed } = this.inStores;
    if (speed === null) return false;
    const ms = this.open.records / this.#bestRate.recordsPerMs;
    return this.open.posts > BEHIND.posts && ms > Math.max(BEHIND.ms, BEHIND.unqueuedFactor * speed.unqueuedMs);
  }

  /** True if the line keeps the stores busy even without so many of its records. */
  hasReserve(withoutRecords: number, nowMs: number): boolean {
    const recordsPerMs = Math.min(this.inStores.speed?.recordsPerMs ?? 0, this.#recordsPerMsMax(nowMs));
    return this.waiting.records - withoutRecords > recordsPerMs * RESERVE_MS;
  }

  /** True if a late post of this size is not needed to keep the stores busy, and a newer one could be on time. */
  hasBetterUse(records: number): boolean {
    return this.inStores.count > 0 && this.#isSaturated() && windowsOf(records) * this.unqueuedMs <= DEADLINE_MS;
  }

  /** Each refusal prolongs the overload. */
  recordRefusal(nowMs: number): void {
    this.recordStrain(nowMs);
    this.#refusedAtMs = nowMs;
  }

  recordStrain(nowMs: number): void {
    const measured = this.inStores.speed?.recordsPerMs ?? Infinity;
    this.#strainedRecordsPerMs = Math.min(measured, this.#recordsPerMsMax(nowMs) / RISE.factor);
    this.#strainedAtMs = nowMs;
  }

  /** The overloaded lane has left. */
  endStrainByLane(): void {
    this.#strainedAtMs = this.#refusedAtMs;
  }

  /** A limit on the posts in the stores, whatever their speed. */
  protected postsMax(_nowMs: number): number {
    return Infinity;
  }

  #recordsPerMsMax(nowMs: number): number {
    if (!this.isStrained(nowMs)) return Infinity;
    return RISE.factor * this.#strainedRecordsPerMs * 2 ** ((nowMs - this.#strainedAtMs) / RISE.doublingMs);
  }

  /** True if the windows of this backlog wait for each other. */
  #isSaturated(): boolean {
    const limitMs = Math.max(SATURATION_FACTOR * this.unqueuedMs, IMPOSED_FACTOR * this.#surroundings.imposedMs());
    return this.inStores.speed !== null && this.inStores.speed.windowMs >= limitMs;
  }

  /** The measured rate is only what the last posts needed. So it must not hold back a load that does no harm. */
  #needsNoRoom(records: number, aheadRecords: number, oldest: Window, nowMs: number): boolean {
    const windowMs = this.inStores.speed?.windowMs ?? 0;
    const isBurst = this.open.posts >= BURST.posts && nowMs - this.#growth.sinceMs <= BURST.ms;
    if (isBurst && !this.#isSaturated()) return true;
    if (records > WINDOW_RECORDS_MAX) return this.inStores.speed !== null && this.#hasOnlyLargerPosts(records);
    const { count } = this.inStores;
    if (count < BURST.posts && (count + 1) * this.unqueuedMs > SERIAL_MS_MAX) return false;
    const harmlessMs = Math.max(2 * this.unqueuedMs, FEW_IMPOSED_FACTOR * this.#surroundings.imposedMs());
    return aheadRecords + records <= WINDOW_RECORDS_MAX && Math.max(windowMs, nowMs - oldest.sinceMs) < harmlessMs;
  }

  #hasOnlyLargerPosts(records: number): boolean {
    for (const { postRecords } of this.inStores.windows()) if (postRecords <= LARGER_FACTOR * records) return false;
    return true;
  }
}
