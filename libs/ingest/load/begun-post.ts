import { type Clock, WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import type { Window } from './in-stores.ts';
import type { Lane, Lanes } from './lanes.ts';
import type { PostCount } from './post-count.ts';
import type { Yielding } from './yielding.ts';

/** A post whose records are being stored. */
export interface PostProgress {
  /** True if posts that wait for the same stores are being refused. */
  isOverloaded(): boolean;
  /** Call it before each window but the first. It calls `open` when the window may begin, which is usually at once. */
  takeTurn(open: () => void): void;
  /** The stores have responded to the next window, which had so many records. */
  advance(records: number): void;
  /** A store has failed to respond to the next window. */
  fail(): void;
  /** Call it once, however the post has ended. A window that responds later is ignored. */
  end(hasSenderLeft?: boolean): void;
}

/** What a post needs of the line that it has left. */
export interface LineParts {
  readonly clock: Clock;
  readonly lanes: Lanes;
  readonly yielding: Yielding;
  /** False if the window may have waited behind those of another line. */
  isOwnWait(window: Window, nowMs: number): boolean;
  /** The stores may have room for another post. */
  move(): void;
}

/** Counts the first window of the post as begun, and the others as the returned progress reports them. */
export function beginPost(line: LineParts, lane: Lane, post: PostCount): PostProgress {
  const { clock, lanes, yielding } = line;
  const beganMs = clock.monotonic();
  const currentTurn = () => ({ atMs: clock.monotonic(), smallPosts: yielding.smallPosts });
  let turn = currentTurn();
  let left = post.records;
  const beginWindow = (): Window => {
    const records = left > 0 ? Math.min(left, WINDOW_RECORDS_MAX) : WINDOW_RECORDS_MAX;
    const window = { records, postRecords: post.records, sinceMs: clock.monotonic() };
    lanes.beginWindow(lane, window);
    return window;
  };
  let window: Window | null = beginWindow();
  return {
    isOverloaded: () => lane.backlogs.some((backlog) => backlog.isRefusing(clock.monotonic())),
    takeTurn: (open) => {
      const before = turn;
      turn = currentTurn();
      const sinceMs = turn.atMs;
      const openAfterWait = () => {
        turn = currentTurn();
        // The wait says nothing about the stores.
        if (window !== null && window.sinceMs >= sinceMs) {
          lanes.removeWindow(lane, window);
          window = beginWindow();
        }
        open();
      };
      const next = {
        lastMs: sinceMs - before.atMs,
        smallPostsBefore: before.smallPosts,
        postMs: sinceMs - beganMs,
        pool: lane.pool,
        open: openAfterWait,
      };
      if (!yielding.holds(next)) open();
    },
    advance: (records) => {
      if (window === null) return;
      const nowMs = clock.monotonic();
      const isOwnWait = line.isOwnWait(window, nowMs);
      lanes.completeWindow(lane, window, { nowMs, records, isOwnWait });
      left -= records;
      // The size is an estimate, so another window can follow any full one.
      window = left > 0 || records === WINDOW_RECORDS_MAX ? beginWindow() : null;
      line.move();
    },
    fail: () => {
      if (window === null) return;
      for (const { inStores } of lane.backlogs) inStores.fail(window);
    },
    end: (hasSenderLeft = false) => {
      const ended = { records: post.records, beganMs, hasSenderLeft };
      if (left < post.records) lane.pool.recordEnd(lane, ended, clock.monotonic());
      if (window !== null) lanes.removeWindow(lane, window);
      window = null;
      for (const backlog of lane.backlogs) backlog.remove(post, post.records - left);
      line.move();
      yielding.update();
    },
  };
}
