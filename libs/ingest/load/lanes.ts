import { Backlog, type Candidate, MEMORY_MS, type Surroundings } from './backlog.ts';
import type { Response, Window } from './in-stores.ts';
import { Lag, SLOWER } from './lag.ts';
import type { PostCount } from './post-count.ts';
import { DEADLINE_MS } from './room.ts';
import { type EndedPost, Timeouts } from './timeouts.ts';

/** A lagging tenant has caught up if its window takes at most this multiple of the common time, and this much more. */
const CAUGHT_UP = { factor: 1.5, ms: 50 };
/** So many waiting posts can be one tenant's by chance. */
const CHANCE_POSTS = 2;
/**
 * A shorter silence can be ingest's own, while a slow CPU accepts a burst of connections. A CPU that is 75 % busy needs
 * up to `recoveryMs` for the posts and the new connections of a pause of three seconds.
 */
const LONG_PAUSE = { ms: 2000, recoveryMs: 30_000 };

/** The backlog of several tenants. */
class Pool extends Backlog {
  /** The lane that had the most posts when it last got one. */
  heaviest: Lane | null = null;
  readonly timeouts = new Timeouts<Lane>();
  readonly isCommon: boolean;

  constructor(surroundings: Surroundings, kind: 'common' | 'lagging') {
    super(surroundings);
    this.isCommon = kind === 'common';
  }

  recordEnd(lane: Lane, post: EndedPost, nowMs: number): void {
    const { speed, pause, isFailing } = this.inStores;
    // Fewer posts would not have helped against a pause or a failure.
    if (speed === null || isFailing || pause.endMs > post.beganMs) return;
    const hasSenderLeft = post.hasSenderLeft && this.isStrained(nowMs);
    this.timeouts.record(lane, { ...post, hasSenderLeft }, speed.recordsPerMs, nowMs);
  }

  protected override postsMax(nowMs: number): number {
    return this.timeouts.postsMax(nowMs);
  }
}

/** The backlog of one tenant. Its posts also count in its pool. */
export class Lane extends Backlog {
  pool: Pool;

  constructor(surroundings: Surroundings, pool: Pool) {
    super(surroundings);
    this.pool = pool;
  }

  get backlogs(): readonly Backlog[] {
    return [this, this.pool];
  }

  /** In the common pool, its posts also pile up behind another tenant's burst, while those of the pool get fewer. */
  override get lastingPosts(): number {
    return this.pool.isCommon ? Math.min(super.lastingPosts, this.pool.lastingPosts) : super.lastingPosts;
  }

  override recordRefusal(nowMs: number): void {
    super.recordRefusal(nowMs);
    this.pool.recordStrain(nowMs);
  }

  /** True if over two thirds of the pool's line are this tenant's, and it is not just the last behind a burst. */
  get fillsLine(): boolean {
    const { waiting, open } = this.pool;
    const hasMostWaiting = this.waiting.posts > CHANCE_POSTS && 3 * this.waiting.posts > 2 * waiting.posts;
    return hasMostWaiting && 2 * this.open.posts > open.posts;
  }
}

/**
 * Knows which backlog a tenant's posts wait behind (OPS-4). All tenants share the store of ids, but each has its own
 * queue, and ingest sees only how long a whole window takes. So tenants share one limit until some of them lag. Those
 * move to a second pool, where each also has its own limit.
 */
export class Lanes {
  readonly common: Pool;
  readonly #lagging: Pool;
  readonly #surroundings: Surroundings;
  /** Only tenants that exist get this far, so the lanes can stay. */
  readonly #lanes = new Map<string, Lane>();
  readonly #lag = new Lag<Lane>();

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings;
    this.common = new Pool(surroundings, 'common');
    this.#lagging = new Pool(surroundings, 'lagging');
  }

  get openPosts(): number {
    return this.common.open.posts + this.#lagging.open.posts;
  }

  isUsedBy(tenant: string, nowMs: number): boolean {
    const lane = this.#lanes.get(tenant);
    return lane !== undefined && (lane.open.posts > 0 || nowMs - lane.inStores.respondedAtMs < MEMORY_MS);
  }

  /** Counts a new post in the line. */
  add(tenant: string, post: PostCount, nowMs: number): Lane {
    const lane = this.#lanes.get(tenant) ?? new Lane(this.#surroundings, this.common);
    this.#lanes.set(tenant, lane);
    for (const backlog of lane.backlogs) backlog.add(post, post, nowMs);
    weigh(lane);
    return lane;
  }

  /** The backlogs of the tenant that refuse posts. None if this post could begin. */
  refusingFor(tenant: string, post: Candidate, nowMs: number): Backlog[] {
    const known = this.#lanes.get(tenant);
    const refusing = (known?.backlogs ?? [this.common]).filter((backlog) => backlog.isRefusing(nowMs));
    if (refusing.length === 0) return [];
    return this.mustWait(known ?? new Lane(this.#surroundings, this.common), post, nowMs) ? refusing : [];
  }

  hasRecentlyPaused(nowMs: number): boolean {
    const { ms, recoveryMs } = LONG_PAUSE;
    return [this.common, this.#lagging].some(({ inStores }) => inStores.hasPaused(ms, recoveryMs, nowMs));
  }

  /** The tenant's pool. If one tenant has over two thirds of its posts, then its lane, or null for the others. */
  crowdOf(tenant: string): Backlog | null {
    const lane = this.#lanes.get(tenant);
    const pool = lane?.pool ?? this.common;
    if (pool.heaviest === null || 3 * pool.heaviest.open.posts <= 2 * pool.open.posts) return pool;
    return pool.heaviest === lane ? lane : null;
  }

  mustWait(lane: Lane, post: Candidate, nowMs: number): boolean {
    const { pool } = lane;
    if (pool === this.#lagging && lane.isFull(post, nowMs)) return true;
    return pool.isFull(post, nowMs) && !mayOvertake(lane, nowMs);
  }

  /** The backlogs whose overload gets a post of the lane refused. One tenant's line starts no overload of its pool. */
  judgesOf(lane: Lane, nowMs: number): Backlog[] {
    const { pool } = lane;
    const judges: Backlog[] = [];
    if (lane.isRefusing(nowMs) || lane.fillsLine || pool === this.#lagging) judges.push(lane);
    if (pool.isRefusing(nowMs) || !pool.heaviest?.fillsLine) judges.push(pool);
    return judges;
  }

  /** True if the post has missed its deadline behind the same stores for which another tenant is being refused. */
  sharesOverload({ pool }: Lane, { records, waitedMs }: Candidate, nowMs: number): boolean {
    return pool === this.common && waitedMs >= DEADLINE_MS && pool.isStrained(nowMs) && pool.hasBetterUse(records);
  }

  beginWindow(lane: Lane, window: Window): void {
    for (const { inStores } of lane.backlogs) inStores.add(window, window.sinceMs);
    this.#lag.add(lane, window);
  }

  completeWindow(lane: Lane, window: Window, response: Response): void {
    const { nowMs, records } = response;
    const wasOvertaken = this.#lag.isOvertaken(window);
    const isPoolWait = response.isOwnWait && !this.#mayWaitBehindOtherPool(lane.pool, nowMs - window.sinceMs);
    const isLaneWait = isPoolWait && (wasOvertaken || lane.inStores.count === lane.pool.inStores.count);
    lane.pool.complete(window, { ...response, isOwnWait: isPoolWait });
    lane.complete(window, { ...response, isOwnWait: isLaneWait });
    for (const lagging of this.#lag.complete(lane, window, records, nowMs)) move(lagging, this.#lagging, nowMs);
    if (!wasOvertaken && this.#hasCaughtUp(lane, nowMs - window.sinceMs, nowMs)) move(lane, this.common, nowMs);
  }

  /** For a window that gets no response. */
  removeWindow(lane: Lane, window: Window): void {
    for (const { inStores } of lane.backlogs) inStores.remove(window);
    this.#lag.remove(window);
  }

  /** If the windows of both pools take about the same time, each may be the reason why those of the other are slow. */
  #mayWaitBehindOtherPool(pool: Pool, windowMs: number): boolean {
    const { speed, count } = (pool === this.common ? this.#lagging : this.common).inStores;
    if (speed === null || count === 0) return false;
    return Math.max(windowMs / speed.windowMs, speed.windowMs / windowMs) < CAUGHT_UP.factor;
  }

  #hasCaughtUp(lane: Lane, windowMs: number, nowMs: number): boolean {
    if (lane.pool === this.common) return false;
    if (this.#lag.keepsUp(lane)) return true;
    if (lane.isRefusing(nowMs) || this.#lag.wasSlower(lane)) return false;
    // One stall of the others can make an overloaded queue look quick.
    if (lane.waiting.posts > CHANCE_POSTS) return false;
    const [oldest] = lane.inStores.windows();
    if (oldest !== undefined && this.#lag.isOvertaken(oldest)) return false;
    return windowMs <= CAUGHT_UP.factor * (this.common.inStores.speed?.windowMs ?? 0) + CAUGHT_UP.ms;
  }
}

/** True if one other tenant has all the pool's windows, and nothing shows that the lane would wait behind them. */
function mayOvertake(lane: Lane, nowMs: number): boolean {
  const { heaviest, inStores, timeouts } = lane.pool;
  if (timeouts.areShared(nowMs)) return false;
  if (heaviest === null || heaviest === lane || heaviest.inStores.count < inStores.count) return false;
  const { speed, respondedAtMs } = lane.inStores;
  if (speed === null || nowMs - respondedAtMs > MEMORY_MS) return true;
  const [oldest] = inStores.windows();
  const heaviestMs = Math.max(heaviest.inStores.speed?.windowMs ?? 0, nowMs - oldest!.sinceMs);
  return heaviestMs > SLOWER.factor * speed.windowMs;
}

function weigh(lane: Lane): void {
  if (lane.open.posts > (lane.pool.heaviest?.open.posts ?? 0)) lane.pool.heaviest = lane;
}

function move(lane: Lane, to: Pool, nowMs: number): void {
  const from = lane.pool;
  if (from === to) return;
  from.open.subtract(lane.open);
  from.waiting.subtract(lane.waiting);
  from.storedRecords -= lane.storedRecords;
  to.storedRecords += lane.storedRecords;
  if (from.heaviest === lane) from.heaviest = null;
  if (lane.isRefusing(nowMs)) from.endStrainByLane();
  lane.pool = to;
  to.add(lane.open, lane.waiting, nowMs);
  weigh(lane);
  for (const window of lane.inStores.windows()) {
    from.inStores.remove(window);
    to.inStores.add(window, nowMs);
  }
}
