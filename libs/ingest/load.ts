import { type Clock, WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import { Backlog, type Sensitivity, type Work } from './backlog.ts';

/** A busy process needs up to two seconds to read a burst of small posts. */
const WINDOWS: Sensitivity = { slowMs: 1000, steps: 3, partLeft: 1, chanceWaitMs: 6500, pauseWaitMs: 8000 };
/** Large posts all end late if too many were admitted, because they take turns. So they are judged sooner. */
const LARGE_POSTS: Sensitivity = { slowMs: 400, steps: 2, partLeft: 0.5, chanceWaitMs: 0, pauseWaitMs: 0 };

/**
 * Decides when ingest is beyond its capacity, whatever the stores are (OPS-4). Posts take turns window by window. So a
 * small post waits for one window of each other post, and a large import does not get it refused. A large post also
 * waits for the rest of the other large ones.
 */
export class Load {
  readonly #windows: Backlog;
  readonly #largePosts: Backlog;

  constructor(clock: Clock) {
    this.#windows = new Backlog(clock, WINDOWS);
    this.#largePosts = new Backlog(clock, LARGE_POSTS);
  }

  /** `mayBeLarge`: the post may have more than one window. */
  refuses(tenant: string, mayBeLarge: boolean): boolean {
    return this.#windows.refuses(tenant) || (mayBeLarge && this.#largePosts.refuses(tenant));
  }

  track(tenant: string): PostProgress {
    return new PostProgress(tenant, this.#windows, this.#largePosts);
  }
}

/** Keeps one post in the backlogs while its records are being stored. */
class PostProgress {
  hasBegun = false;
  readonly #tenant: string;
  readonly #windows: Backlog;
  readonly #largePosts: Backlog;
  #window: Work | null = null;
  #whole: Work | null = null;

  constructor(tenant: string, windows: Backlog, largePosts: Backlog) {
    this.#tenant = tenant;
    this.#windows = windows;
    this.#largePosts = largePosts;
  }

  /** `records` may be an estimate if the post has more than one window. */
  begin(records: number): void {
    this.hasBegun = true;
    if (records > WINDOW_RECORDS_MAX) this.#whole = this.#largePosts.add(this.#tenant, records);
    this.#addWindow(records);
  }

  /** The stores have responded to the next window, which had so many records. */
  advance(records: number): void {
    if (this.#window === null) return;
    this.#windows.advance(this.#window, records);
    this.#windows.remove(this.#window);
    if (this.#whole !== null) this.#largePosts.advance(this.#whole, records);
    this.#addWindow(this.#whole?.left ?? 0);
  }

  /** Call it once, however the post has ended. */
  end(): void {
    if (this.#window !== null) this.#windows.remove(this.#window);
    if (this.#whole !== null) this.#largePosts.remove(this.#whole);
  }

  #addWindow(left: number): void {
    this.#window = left === 0 ? null : this.#windows.add(this.#tenant, Math.min(left, WINDOW_RECORDS_MAX));
  }
}
