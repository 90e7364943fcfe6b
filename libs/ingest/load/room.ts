/** Senders commonly wait for 10 seconds. A post that would end later than this is late. */
export const DEADLINE_MS = 9000;

/** While windows take less than this multiple of their unqueued time, the stores are not saturated. */
export const SATURATION_FACTOR = 1.1;

/** A post should spend about this long in the stores. Stores that are far away get a multiple of the unqueued time. */
const USUAL = { smallPostMs: 2500, largePostMs: 4000, factor: 2 };
/** That multiple is smaller for a post that would otherwise take longer than this. */
const LONGEST = { postMs: 7000, factor: 1.4 };

/** What decides whether the stores have room for another post. */
export interface Occupancy {
  /** The records of the windows that the post would wait behind. */
  readonly aheadRecords: number;
  readonly windowRecords: number;
  readonly windowsPerPost: number;
  readonly recordsPerMs: number;
  /** The time of a window that waits for no other of its backlog. */
  readonly unqueuedMs: number;
  /** The part of it that is due to the windows of larger posts. */
  readonly imposedMs: number;
}

/**
 * Little's law gives the limit: the rate of the stores times the time that a window may take. If the stores have spare
 * capacity, their rate rises with each post, and so does the limit. Otherwise further posts wait in the line, where
 * they can still be refused.
 */
export function hasRoom(occupancy: Occupancy): boolean {
  const { aheadRecords, windowRecords, recordsPerMs, unqueuedMs } = occupancy;
  const aheadMs = aheadRecords / recordsPerMs;
  if (aheadMs < SATURATION_FACTOR * unqueuedMs) return true;
  const ownMs = windowRecords / recordsPerMs;
  // Few windows fit into a small store. The usual time is rounded to the nearest window, and the longest time down.
  return aheadMs + ownMs / 2 <= usualWindowMs(occupancy) && aheadMs + ownMs <= longestWindowMs(occupancy);
}

function usualWindowMs({ windowsPerPost, unqueuedMs }: Occupancy): number {
  const postMs = windowsPerPost > 1 ? USUAL.largePostMs : USUAL.smallPostMs;
  return Math.max(postMs / windowsPerPost, USUAL.factor * unqueuedMs);
}

function longestWindowMs({ windowsPerPost, unqueuedMs, imposedMs }: Occupancy): number {
  const deadlineMs = DEADLINE_MS / windowsPerPost;
  if (windowsPerPost > 1 && unqueuedMs > deadlineMs) return Infinity;
  const farAwayMs = Math.min(LONGEST.factor * unqueuedMs, unqueuedMs < deadlineMs ? deadlineMs : Infinity);
  return Math.max(LONGEST.postMs / windowsPerPost, farAwayMs, USUAL.factor * imposedMs);
}
