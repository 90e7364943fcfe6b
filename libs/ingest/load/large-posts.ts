import { type Clock, WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import { Backlog, type Sensitivity, type Work } from './backlog.ts';

/** Large posts all end late if too many were admitted, because they take turns. So they are judged sooner. */
const SENSITIVITY: Sensitivity = { slowMs: 400, fullMs: 1000, steps: 2 };

/** A window is late if it takes this multiple of the time of another tenant's window, and this much more. */
const LATE_FACTOR = 1.5;
const LATE_MS_MIN = 50;
/** One late window can be chance. A tenant lags after two in a row, or after one that is this much late. */
const STUCK_MS = 1000;
/** It has caught up if its window takes no more than this multiple, and none of its posts waits. */
const CAUGHT_UP_FACTOR = 1.2;
/** A window that takes this long has waited for an election. Those of several queues end at different times. */
const PAUSED_MS = 3000;

/** A tenant that has large posts. */
interface Tenant {
  readonly name: string;
  readonly posts: Set<LargePost>;
  backlog: Backlog;
  /** About its last window. */
  lastWindowMs: number;
  wasLate: boolean;
}

/** A post of more than one window, in the line or in the stores. */
export interface LargePost {
  readonly tenant: Tenant;
  readonly records: number;
  /** Null in the line. */
  work: Work | null;
  windowSinceMs: number;
  isLate: boolean;
}

/**
 * The backlogs of large posts (OPS-4). Such a post is slow because of its size, so its duration does not show whose
 * queue is slow. Its windows do: tenants whose windows lag behind those of others get a separate backlog.
 */
export class LargePosts {
  readonly #clock: Clock;
  readonly #common: Backlog;
  readonly #lagging: Backlog;
  readonly #tenants = new Map<string, Tenant>();
  /** The posts in the stores, the one with the oldest window first. */
  readonly #begun = new Set<LargePost>();
  /** How long the last full window of the common backlog took. */
  #commonWindowMs = Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#common = new Backlog(clock, SENSITIVITY);
    this.#lagging = new Backlog(clock, SENSITIVITY);
  }

  backlogOf(tenant: string): Backlog {
    return this.#tenants.get(tenant)?.backlog ?? this.#common;
  }

  /** The post is in the line until `begin`. Call `remove` once, however it ends. */
  add(name: string, records: number): LargePost {
    const tenant = this.#tenants.get(name) ?? {
      name,
      posts: new Set(),
      backlog: this.#common,
      lastWindowMs: 0,
      wasLate: false,
    };
    const post = { tenant, records, work: null, windowSinceMs: Infinity, isLate: false };
    this.#tenants.set(name, tenant);
    tenant.posts.add(post);
    tenant.backlog.joinLine(records);
    return post;
  }

  begin(post: LargePost): void {
    const { backlog, name } = post.tenant;
    backlog.leaveLine(post.records);
    post.work = backlog.add(name, post.records);
    this.#beginWindow(post);
  }

  /** The stores have responded to the next window of a post that has begun. */
  advance(post: LargePost, records: number): void {
    const { tenant } = post;
    const windowMs = this.#clock.monotonic() - post.windowSinceMs;
    tenant.wasLate = post.isLate;
    this.#beginWindow(post);
    const hasResumed = windowMs >= PAUSED_MS && tenant.lastWindowMs < PAUSED_MS;
    if (hasResumed && tenant.backlog === this.#lagging) this.#lagging.recordResumption();
    tenant.lastWindowMs = windowMs;
    if (records >= WINDOW_RECORDS_MAX) this.#compareWindows(tenant, windowMs);
    tenant.backlog.advance(post.work!, records);
  }

  recordFailure(): void {
    this.#common.recordFailure();
    this.#lagging.recordFailure();
  }

  remove(post: LargePost): void {
    const { tenant } = post;
    if (post.work === null) tenant.backlog.leaveLine(post.records);
    else tenant.backlog.remove(post.work);
    this.#begun.delete(post);
    tenant.posts.delete(post);
    if (tenant.posts.size === 0) this.#tenants.delete(tenant.name);
  }

  #beginWindow(post: LargePost): void {
    post.windowSinceMs = this.#clock.monotonic();
    post.isLate = false;
    this.#begun.delete(post);
    this.#begun.add(post);
  }

  /** A full window of the tenant has just taken `windowMs`. */
  #compareWindows(tenant: Tenant, windowMs: number): void {
    if (tenant.backlog === this.#lagging) {
      if (windowMs > CAUGHT_UP_FACTOR * this.#commonWindowMs) return;
      for (const { work } of tenant.posts) if (work === null) return;
      this.#move(tenant, this.#common);
    }
    this.#commonWindowMs = windowMs;
    const nowMs = this.#clock.monotonic();
    for (const other of this.#begun) {
      const otherMs = nowMs - other.windowSinceMs;
      if (otherMs < LATE_FACTOR * windowMs + LATE_MS_MIN) return;
      if (other.tenant === tenant || other.tenant.backlog === this.#lagging) continue;
      other.isLate = true;
      if (other.tenant.wasLate || otherMs >= windowMs + STUCK_MS) this.#move(other.tenant, this.#lagging);
    }
  }

  #move(tenant: Tenant, to: Backlog): void {
    const from = tenant.backlog;
    tenant.backlog = to;
    for (const post of tenant.posts) {
      if (post.work === null) {
        from.leaveLine(post.records);
        to.joinLine(post.records);
      } else {
        from.remove(post.work);
        post.work = to.adopt(post.work);
      }
    }
    from.endOverloadOf(tenant.name);
    to.holdUntilMeasured();
  }
}
