import { type Clock, type Sleeper, WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import { Backlog, type Sensitivity, type Work } from './backlog.ts';
import { type LargePost, LargePosts } from './large-posts.ts';
import type { Failure } from '../settle.ts';

/** A busy process needs up to two seconds to read a burst of small posts. */
const WINDOWS: Sensitivity = { slowMs: 1000, fullMs: 2500, steps: 3 };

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
  /** Null if the post has one window. */
  readonly large: LargePost | null;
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
  readonly #largePosts: LargePosts;
  /** The waiting posts, oldest first. Each tenant has a lane for its small posts and one for its large ones. */
  readonly #lanes = new Map<string, Set<WaitingPost>>();
  /** Ends the timer of the line. Null while the line is empty. */
  #timer: AbortController | null = null;

  /** Without a `sleeper`, the line moves only when a post arrives, advances or ends. */
  constructor(clock: Clock, sleeper: Sleeper | null = null) {
    this.#clock = clock;
    this.#sleeper = sleeper;
    this.#windows = new Backlog(clock, WINDOWS);
    this.#largePosts = new LargePosts(clock);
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
    const mayBegin = this.#lanes.size === 0 && this.#verdict(tenant, records, 0) === 'begin';
    const large = records > WINDOW_RECORDS_MAX ? this.#largePosts.add(tenant, records) : null;
    const post = { tenant, records, sinceMs: this.#clock.monotonic(), large, onTurn };
    if (mayBegin) return this.#begin(post);
    const lane = this.#lanes.get(laneOf(post)) ?? new Set();
    this.#lanes.set(laneOf(post), lane.add(post));
    this.#windows.joinLine(Math.min(records, WINDOW_RECORDS_MAX));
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
    const backlogs =
      records > WINDOW_RECORDS_MAX ? [this.#windows, this.#largePosts.backlogOf(tenant)] : [this.#windows];
    // Each backlog is asked, so that each notices a pause.
    const rooms = backlogs.map((backlog) => backlog.roomFor(tenant, records, waitedMs));
    if (rooms.every((room) => room === 'free')) return 'begin';
    // An overload that the tenant does not wait behind is no reason to refuse its post.
    const refuses = (backlog: Backlog, nth: number) => rooms[nth] !== 'free' && backlog.isOverloaded(tenant, waitedMs);
    const first = rooms.includes('full') ? backlogs.findIndex(refuses) : -1;
    if (first === -1) return waitedMs < LINE_MS_MAX ? 'wait' : 'begin';
    // Too many windows are also too many large posts, but not the other way round.
    for (const backlog of backlogs.slice(first)) backlog.recordRefusal(tenant);
    return 'refuse';
  }

  #moveLine(): void {
    for (let next = this.#nextInLine(); next !== null; next = this.#nextInLine()) {
      const { post, verdict } = next;
      const lane = this.#lanes.get(laneOf(post))!;
      lane.delete(post);
      if (lane.size === 0) this.#lanes.delete(laneOf(post));
      this.#windows.leaveLine(Math.min(post.records, WINDOW_RECORDS_MAX));
      if (verdict === 'refuse' && post.large !== null) this.#largePosts.remove(post.large);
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
    const { tenant, records, large } = post;
    const windowOf = (left: number) =>
      left === 0 ? null : this.#windows.add(tenant, Math.min(left, WINDOW_RECORDS_MAX));
    if (large !== null) this.#largePosts.begin(large);
    let window: Work | null = windowOf(records);
    post.onTurn({
      advance: (done) => {
        if (window === null) return;
        this.#windows.advance(window, done);
        this.#windows.remove(window);
        if (large !== null) this.#largePosts.advance(large, done);
        window = windowOf(large?.work?.left ?? 0);
        this.#moveLine();
      },
      fail: () => {
        this.#windows.recordFailure();
        this.#largePosts.recordFailure();
      },
      end: () => {
        if (window !== null) this.#windows.remove(window);
        window = null;
        if (large !== null) this.#largePosts.remove(large);
        this.#moveLine();
      },
    });
  }
}

const laneOf = ({ large, tenant }: WaitingPost): string => `${large === null ? 'small' : 'large'} ${tenant}`;
