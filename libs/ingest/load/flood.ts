import type { Backlog } from './backlog.ts';
import type { Lanes } from './lanes.ts';

/**
 * The first refusal needs a backlog of more posts or more work than this. With less, the connections may be those of a
 * burst that is done, or of senders that wait for each response.
 */
const FIRST_REFUSAL = { posts: 2000, ms: 2000 };
/** Posts for this long, and at least so many, keep the CPU busy. Stores that are far away need a multiple of theirs. */
const ENOUGH = { ms: 100, posts: 32, unqueuedFactor: 2 };
/**
 * A post on a new connection has waited in the kernel, and its sender may have left. So open connections keep their
 * place, up to this multiple of enough posts.
 */
const OPEN_CONNECTION_FACTOR = 2;

/** A post whose body has not been read. */
export interface Newcomer {
  readonly tenant: string;
  /** False if it may be the first on its connection. */
  readonly isOnOpenConnection: boolean;
}

/**
 * In a flood, more connections arrive than ingest can afford to accept. The backlog then grows in the kernel, and the
 * line never sees it grow (OPS-4). Returns the backlog that refuses the post, or null if it is needed.
 */
export function refuserInFlood(lanes: Lanes, { tenant, isOnOpenConnection }: Newcomer, nowMs: number): Backlog | null {
  const backlog = lanes.crowdOf(tenant);
  if (backlog === null || backlog.inStores.speed === null) return null;
  const { posts, records } = backlog.open;
  const workMs = records / backlog.inStores.speed.recordsPerMs;
  const isLong = posts > FIRST_REFUSAL.posts || workMs > FIRST_REFUSAL.ms;
  // A pause leaves both a long backlog and waiting connections behind.
  if (!backlog.isRefusing(nowMs) && (!isLong || lanes.hasRecentlyPaused(nowMs))) return null;
  const factor = isOnOpenConnection ? OPEN_CONNECTION_FACTOR : 1;
  const enoughMs = Math.max(ENOUGH.ms, ENOUGH.unqueuedFactor * backlog.unqueuedMs);
  return posts > factor * ENOUGH.posts && workMs > factor * enoughMs ? backlog : null;
}
