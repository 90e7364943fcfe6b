import { Backlog, type Candidate, MEMORY_MS, type Surroundings } from './backlog.ts';
import type { Response, Window } from './in-stores.ts';
import type { PostCount } from './post-count.ts';

/** A window is overtaken if one of another tenant ends first, although it began this much later. */
const OVERTAKING_MS_MIN = 50;
/** Its tenant lags if the window is still in the stores after this long. */
const LAG_MS = 1000;
/** A tenant has caught up if its window takes less than this multiple of the common time. */
const CAUGHT_UP_FACTOR = 1.5;
/** So many waiting posts can be one tenant's by chance. */
const CHANCE_POSTS = 2;

/** The backlog of several tenants. */
class Pool extends Backlog {
  /** About the lane with the most posts. */
  heaviest: Lane | null = null;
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
}

/**
 * Knows which backlog a tenant's posts wait behind (OPS-4). All tenants share the store of ids, but each has its own
 * queue, and ingest sees only how long a whole window takes. So it tells them apart in two ways:
 *
 * - A tenant whose window others have overtaken moves to the pool of the lagging ones.
 * - Within a pool, one tenant that has most of the backlog is judged by itself, and the others without it.
 */
export class Lanes {
  readonly common: Pool;
  readonly #lagging: Pool;
  readonly #surroundings: Surroundings;
  /** Only tenants that exist get this far, so the lanes can stay. */
  readonly #lanes = new Map<string, Lane>();
  /** The windows in the stores that have not been overtaken, oldest first. */
  readonly #inOrder = new Map<Window, Lane>();
  /** Those that have, until their tenant lags. */
  readonly #overtaken = new Map<Window, { readonly lane: Lane; readonly atMs: number }>();

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings;
    this.common = new Pool(surroundings);
    this.#lagging = new Pool(surroundings);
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
    weigh(lane, nowMs);
    return lane;
  }

  /** The backlogs that a post of the tenant would have to wait for, and that refuse posts. */
  refusingFor(tenant: string, post: Candidate, nowMs: number): Backlog[] {
    const lane = this.#lanes.get(tenant);
    if (!(lane?.backlogs ?? [this.common]).some((backlog) => backlog.isRefusing(nowMs))) return [];
    const full = this.fullFor(lane ?? new Lane(this.#surroundings, this.common), post, nowMs);
    return full.filter((backlog) => backlog.isRefusing(nowMs));
  }

  /** The backlogs that the post has to wait for. The pool comes last. */
  fullFor(lane: Lane, post: Candidate, nowMs: number): Backlog[] {
    const { pool } = lane;
    const apart = laneApart(pool, nowMs);
    // Otherwise a tenant with few posts would get only one of them at a time into stores that others have filled.
    const hasOwnLimit =
      pool === this.#lagging ||
      lane === apart ||
      (apart !== null && 3 * lane.inStores.records >= pool.inStores.records);
    const hasPoolLimit = lane !== apart || pool.isRefusing(nowMs);
    const full: Backlog[] = [];
    if (hasOwnLimit && lane.isFull(post, nowMs)) full.push(lane);
    if (hasPoolLimit && pool.isFull(post, nowMs, apart?.inStores.records)) full.push(pool);
    return full;
  }

  recordRefusal(backlog: Backlog, nowMs: number): void {
    backlog.recordRefusal(nowMs);
    if (backlog instanceof Lane) backlog.pool.heaviest = backlog;
  }

  beginWindow(lane: Lane, window: Window): void {
    for (const { inStores } of lane.backlogs) inStores.add(window, window.sinceMs);
    this.#inOrder.set(window, lane);
  }

  completeWindow(lane: Lane, window: Window, response: Response): void {
    const { nowMs } = response;
    const wasOvertaken = !this.#inOrder.has(window);
    const isOwnWait = response.isOwnWait && (wasOvertaken || lane.inStores.count === lane.pool.inStores.count);
    lane.pool.complete(window, response);
    lane.complete(window, { ...response, isOwnWait }, lane.pool);
    this.#findLagging(lane, window, nowMs);
    this.removeWindow(lane, window);
    if (!wasOvertaken && this.#hasCaughtUp(lane, nowMs - window.sinceMs, nowMs)) move(lane, this.common, nowMs);
  }

  removeWindow(lane: Lane, window: Window): void {
    for (const { inStores } of lane.backlogs) inStores.remove(window);
    this.#inOrder.delete(window);
    this.#overtaken.delete(window);
  }

  #findLagging(lane: Lane, completed: Window, nowMs: number): void {
    for (const [window, other] of this.#inOrder) {
      if (window.sinceMs + OVERTAKING_MS_MIN >= completed.sinceMs) break;
      if (other === lane) continue;
      this.#inOrder.delete(window);
      this.#overtaken.set(window, { lane: other, atMs: nowMs });
    }
    for (const [window, overtaken] of this.#overtaken) {
      if (nowMs - overtaken.atMs < LAG_MS) break;
      this.#overtaken.delete(window);
      move(overtaken.lane, this.#lagging, nowMs);
    }
  }

  #hasCaughtUp(lane: Lane, windowMs: number, nowMs: number): boolean {
    if (lane.pool === this.common || lane.isRefusing(nowMs)) return false;
    const [oldest] = lane.inStores.windows();
    if (oldest !== undefined && !this.#inOrder.has(oldest)) return false;
    return windowMs < CAUGHT_UP_FACTOR * (this.common.inStores.speed?.windowMs ?? 0) + OVERTAKING_MS_MIN;
  }
}

/** The lane that has so much of the pool's backlog that it may be waiting for its own queue. */
function laneApart(pool: Pool, nowMs: number): Lane | null {
  const lane = pool.heaviest;
  if (lane === null || lane.isRefusing(nowMs)) return lane;
  const { waiting, inStores } = lane;
  const fillsLine = waiting.posts > CHANCE_POSTS && 2 * waiting.posts > pool.waiting.posts;
  const fillsStores = waiting.posts > 0 && inStores.count > 1 && 2 * inStores.records > pool.inStores.records;
  return fillsLine || fillsStores ? lane : null;
}

function weigh(lane: Lane, nowMs: number): void {
  const { heaviest } = lane.pool;
  if (heaviest === null || (lane.open.posts > heaviest.open.posts && !heaviest.isRefusing(nowMs)))
    lane.pool.heaviest = lane;
}

function move(lane: Lane, to: Pool, nowMs: number): void {
  const from = lane.pool;
  if (from === to) return;
  from.open.subtract(lane.open);
  from.waiting.subtract(lane.waiting);
  if (from.heaviest === lane) from.heaviest = null;
  lane.pool = to;
  to.add(lane.open, lane.waiting, nowMs);
  weigh(lane, nowMs);
  for (const window of lane.inStores.windows()) {
    from.inStores.remove(window);
    to.inStores.add(window, nowMs);
  }
}
