import { type Clock, type Sleeper, WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import { Backlog, type Sensitivity, type Work } from './backlog.ts';
import type { Failure } from '../settle.ts';

/** A busy process needs up to two seconds to read a burst of small posts. */
const WINDOWS: Sensitivity = { slowMs: 1000, fullMs: 2500, steps: 3 };
/** Large posts all end late if too many were admitted, because they take turns. So they are judged sooner. */
const LARGE_POSTS: Sensitivity = { slowMs: 400, fullMs: 1000, steps: 2 };

/** A post that has waited for this long without an overload begins, however full the stores are. */
const LINE_MS_MAX = 8000;

/** The end of a post that is refused in the line. */
export const OVERLOADED: Failure = {
  status: 503,
  error: 'too many requests are waiting for the database',
  retryAfterMs: 1000,
  outcome: 'not-done',
  isOverloaded: true,
};

/** A post whose records are being stored. */
export interface PostProgress {
  /** The stores have responded to the next window, which had so many records. */
  advance(records: number): void;
  /** A store has failed to respond to the next window. */
  fail(): void;
  /** Call it once, however the post has ended. A window that responds later is ignored. */
  end(): void;
}

type Verdict = 'begin' | 'wait' | 'refuse';

interface WaitingPost {
  readonly tenant: string;
  readonly records: number;
  readonly sinceMs: number;
  readonly onTurn: (progress: PostProgress | null) => void;
}

/**
 * Decides when a post begins, and when ingest is beyond its capacity, whatever the stores are (OPS-4). Posts that have
 * begun take turns window by window. So a small post waits for one window of each other post, and a large import does
 * not get it refused. A large post also waits for the rest of the other large ones.
 */
export class Load {
  readonly #clock: Clock;
  readonly #sleeper: Sleeper | null;
  readonly #windows: Backlog;
  readonly #largePosts: Backlog;
  /** The waiting posts, oldest first. Each tenant has a lane for its small posts and one for its large ones. */
  readonly #lanes = new Map<string, Set<WaitingPost>>();
  /** Ends the timer of the line. Null while the line is empty. */
  #timer: AbortController | null = null;

  /** Without a `sleeper`, the line moves only when a post arrives, advances or ends. */
  constructor(clock: Clock, sleeper: Sleeper | null = null) {
    this.#clock = clock;
    this.#sleeper = sleeper;
    this.#windows = new Backlog(clock, WINDOWS);
    this.#largePosts = new Backlog(clock, LARGE_POSTS);
  }

  /** For a post whose body has not been read. `mayBeLarge`: it may have more than one window. */
  refuses(tenant: string, mayBeLarge: boolean): boolean {
    return this.#verdict(tenant, mayBeLarge ? Infinity : 1, 0) === 'refuse';
  }

  /**
   * Calls `onTurn` once: with null if the post is refused, and otherwise when it may begin, which is usually at once.
   * `records` may be an estimate if the post has more than one window.
   */
  enter(tenant: string, records: number, onTurn: WaitingPost['onTurn']): void {
    const post = { tenant, records, sinceMs: this.#clock.monotonic(), onTurn };
    if (this.#lanes.size === 0 && this.#judge(post) === 'begin') return this.#begin(post);
    const lane = this.#lanes.get(laneOf(post)) ?? new Set();
    this.#lanes.set(laneOf(post), lane.add(post));
    this.#windows.joinLine(Math.min(records, WINDOW_RECORDS_MAX));
    if (isLarge(post)) this.#largePosts.joinLine(records);
    this.#moveLine();
    if (this.#sleeper !== null && this.#timer === null && this.#lanes.size > 0) void this.#limitWaits(this.#sleeper);
  }

  /** While the stores are silent and no post arrives, nothing else moves the line. */
  async #limitWaits(sleeper: Sleeper): Promise<void> {
    this.#timer = new AbortController();
    const { signal } = this.#timer;
    while (!signal.aborted) {
      let sinceMs = Infinity;
      for (const [oldest] of this.#lanes.values()) sinceMs = Math.min(sinceMs, oldest!.sinceMs);
      await sleeper.sleep(Math.max(1, Math.ceil(sinceMs + LINE_MS_MAX - this.#clock.monotonic())), signal);
      this.#moveLine();
    }
  }

  #judge({ tenant, records, sinceMs }: WaitingPost): Verdict {
    return this.#verdict(tenant, records, this.#clock.monotonic() - sinceMs);
  }

  #verdict(tenant: string, records: number, waitedMs: number): Verdict {
    const backlogs = records > WINDOW_RECORDS_MAX ? [this.#windows, this.#largePosts] : [this.#windows];
    // Each backlog is asked, so that each notices a pause.
    const rooms = backlogs.map((backlog) => backlog.roomFor(tenant, records, waitedMs));
    if (rooms.every((room) => room === 'free')) return 'begin';
    const first = rooms.includes('full') ? backlogs.findIndex((backlog) => backlog.isOverloaded(waitedMs)) : -1;
    if (first === -1) return waitedMs < LINE_MS_MAX ? 'wait' : 'begin';
    // Too many windows are also too many large posts, but not the other way round.
    for (const backlog of backlogs.slice(first)) backlog.recordRefusal();
    return 'refuse';
  }

  #moveLine(): void {
    for (let next = this.#nextInLine(); next !== null; next = this.#nextInLine()) {
      const { post, verdict } = next;
      const lane = this.#lanes.get(laneOf(post))!;
      lane.delete(post);
      if (lane.size === 0) this.#lanes.delete(laneOf(post));
      this.#windows.leaveLine(Math.min(post.records, WINDOW_RECORDS_MAX));
      if (isLarge(post)) this.#largePosts.leaveLine(post.records);
      if (verdict === 'begin') this.#begin(post);
      else post.onTurn(null);
    }
    if (this.#lanes.size > 0) return;
    this.#timer?.abort();
    this.#timer = null;
  }

  /** The oldest post that need not wait any longer. */
  #nextInLine(): { readonly post: WaitingPost; readonly verdict: Verdict } | null {
    let next = null;
    for (const [post] of this.#lanes.values()) {
      if (post === undefined || (next !== null && next.post.sinceMs <= post.sinceMs)) continue;
      const verdict = this.#judge(post);
      if (verdict !== 'wait') next = { post, verdict };
    }
    return next;
  }

  #begin(post: WaitingPost): void {
    const { tenant, records } = post;
    const windowOf = (left: number) =>
      left === 0 ? null : this.#windows.add(tenant, Math.min(left, WINDOW_RECORDS_MAX));
    const whole = isLarge(post) ? this.#largePosts.add(tenant, records) : null;
    let window: Work | null = windowOf(records);
    post.onTurn({
      advance: (done) => {
        if (window === null) return;
        this.#windows.advance(window, done);
        this.#windows.remove(window);
        if (whole !== null) this.#largePosts.advance(whole, done);
        window = windowOf(whole?.left ?? 0);
        this.#moveLine();
      },
      fail: () => {
        this.#windows.recordFailure();
        this.#largePosts.recordFailure();
      },
      end: () => {
        if (window !== null) this.#windows.remove(window);
        window = null;
        if (whole !== null) this.#largePosts.remove(whole);
        this.#moveLine();
      },
    });
  }
}

const isLarge = ({ records }: WaitingPost): boolean => records > WINDOW_RECORDS_MAX;

const laneOf = (post: WaitingPost): string => `${isLarge(post) ? 'large' : 'small'} ${post.tenant}`;
