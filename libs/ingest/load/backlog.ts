import { type Clock, WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import { Growth, type Size } from './growth.ts';
import { PauseAllowance } from './pause-allowance.ts';
import { QUICKEST_FACTOR, Speed } from './speed.ts';

/** One tenant's part of a backlog. */
interface Share {
  readonly tenant: string;
  /** Oldest first. */
  readonly works: Set<Work>;
  records: number;
}

/** Records of one tenant that are in the stores. */
export interface Work {
  readonly share: Share;
  readonly records: number;
  readonly sinceMs: number;
  left: number;
  /** The records that count toward the rate of the stores. Its first ones do so only once it is slow. */
  counted: number;
}

/** How soon a backlog takes growth for an overload. */
export interface Sensitivity {
  /** Work that has been in progress for this long is slow. */
  readonly slowMs: number;
  /** The stores are full if their work would take longer than this. */
  readonly fullMs: number;
  /** The load is lasting when the backlog has grown in this many steps. */
  readonly steps: number;
}

const NOTHING: Size = { works: 0, records: 0 };

interface Pause {
  readonly seenAtMs: number;
  /** The limit of the work in the stores while their speed is not known. Each quick response raises it. */
  records: number;
}

/**
 * `free`: a post may begin. `full`: it would wait behind the backlog. `unknown`: it might, which the posts of other
 * tenants are about to show.
 */
export type Room = 'free' | 'full' | 'unknown';

/** Senders commonly wait for 10 seconds. A lasting load is refused once a new post would take longer than this. */
const RESPONSE_MS_MAX = 9000;
/** The rate of the stores is certain enough for a first refusal when a post has been held for this long. */
const HELD_MS_MIN = 4000;
/** So much work is always admitted, so that the stores are not idle between two posts. */
const WORKS_MIN = 1;

/** The stores have paused if they respond to nothing for this long, and are slower than before. */
const PAUSE_MS = 1000;

/** A pause that is older than this belongs to an earlier load. */
const PAUSE_MEMORY_MS = 10_000;
/** An overload has ended when no post has been refused for this long. */
const CALM_MS = 5000;
/** If more tenants than this have slow work, they wait for something that all tenants share. */
const SLOW_TENANTS_MAX = 2;
/** For this long after it has overtaken slow work, a tenant is known not to wait behind the backlog. */
const QUICK_MEMORY_MS = 2000;

/**
 * The work in the stores and in the line before them, and what happens to more of it (OPS-4). Posts wait in the line
 * while the stores are full or have paused, because work that has begun cannot be taken back.
 *
 * A long backlog alone is no overload: it must also keep growing while the stores respond. That rules out a burst,
 * which grows it once; a pause, in which nothing responds; and senders that wait for each response, whose number limits
 * it.
 *
 * Only the responses to slow work count, and to tenants that wait in the line. So the quick responses to other tenants
 * do not hide one tenant's slow queue, and do not make the pause of one queue look like an overload.
 */
export class Backlog {
  readonly #clock: Clock;
  readonly #sensitivity: Sensitivity;
  /** Only the tenants that have work. */
  readonly #shares = new Map<string, Share>();
  /** Oldest first, except for adopted work. */
  readonly #works = new Set<Work>();
  /** When each tenant's work last overtook slow work. It is recorded only while work is limited. */
  readonly #quickAtMs = new Map<string, number>();
  /** The tenants that have found the stores full while they had work. */
  readonly #limitedTenants = new Set<string>();
  /** The first tenants that this overload has refused. Until they are many, a post of any other has to wait first. */
  readonly #refusedTenants = new Set<string>();
  readonly #size = { works: 0, records: 0 };
  /** The posts in the line. */
  readonly #waiting = { works: 0, records: 0 };
  readonly #allowance = new PauseAllowance();
  #speed: Speed | null = null;
  #growth = new Growth(NOTHING);
  #refusedAtMs = -Infinity;
  #respondedAtMs = -Infinity;
  /** How long the last window took. Infinity before the first response, and after a failure. */
  #lastWindowMs = Infinity;
  /** The last pause, until the line is empty. */
  #pause: Pause | null = null;
  /** When any work last overtook slow work. */
  #overtakenAtMs = -Infinity;
  /** Many tenants have had slow work at once, and nothing has overtaken slow work since. */
  #isShared = false;

  constructor(clock: Clock, sensitivity: Sensitivity) {
    this.#clock = clock;
    this.#sensitivity = sensitivity;
  }

  add(tenant: string, records: number): Work {
    return this.#insert(tenant, { records, sinceMs: this.#clock.monotonic(), left: records, counted: 0 });
  }

  /** Continues work that was removed from another backlog. */
  adopt(work: Work): Work {
    return this.#insert(work.share.tenant, work);
  }

  joinLine(records: number): void {
    this.#waiting.works++;
    this.#waiting.records += records;
    this.#recordSize(this.#clock.monotonic());
  }

  leaveLine(records: number): void {
    this.#waiting.works--;
    this.#waiting.records -= records;
    if (this.#waiting.works === 0) this.#pause = null;
  }

  /** The stores have responded to so many records of the work. */
  advance(work: Work, records: number): void {
    const nowMs = this.#clock.monotonic();
    const done = Math.min(records, work.left);
    if (done === 0) return;
    work.left -= done;
    work.share.records -= done;
    this.#size.records -= done;
    const elapsedMs = nowMs - work.sinceMs;
    if (this.#isPaused(nowMs)) this.#allowance.recordPause(Math.min(nowMs - this.#respondedAtMs, elapsedMs), nowMs);
    this.#lastWindowMs = (elapsedMs * Math.min(work.records, WINDOW_RECORDS_MAX)) / (work.records - work.left);
    this.#respondedAtMs = nowMs;
    if (elapsedMs < this.#sensitivity.slowMs) {
      if (this.#pause !== null) this.#pause.records += done;
      const isLimited = this.#isShared || this.#limitedTenants.has(work.share.tenant);
      // Such work is quick only because the rest of the backlog waits in the line.
      if (isLimited && this.#waiting.works > 0) this.#count(work, nowMs);
      // A store that has just caught up responds quickly to everybody. So a response shows that its tenant does not
      // wait behind the backlog only if it has overtaken work that was already slow when it began.
      if (work.left > 0 || !this.#isLimiting(nowMs) || !this.#hasSlowWork(this.#works, work.sinceMs)) return;
      this.#isShared = false;
      this.#overtakenAtMs = nowMs;
      this.#quickAtMs.set(work.share.tenant, nowMs);
      return;
    }
    if (this.#speed === null || !this.#speed.isCurrent(nowMs)) {
      this.#speed = new Speed(nowMs);
      for (const begun of this.#works) begun.counted = begun.records - begun.left;
      this.#quickAtMs.clear();
      this.#limitedTenants.clear();
    }
    // Work that has waited through a pause does not show how far away the stores are.
    if (this.#pause === null || work.sinceMs > this.#pause.seenAtMs) this.#speed.recordWindow(this.#lastWindowMs);
    this.#count(work, nowMs);
    this.#growth.recordResponse(nowMs);
  }

  /** A store that fails has not paused, and the posts in the line should learn that soon. */
  recordFailure(): void {
    this.#lastWindowMs = Infinity;
    this.#pause = null;
  }

  /** Call it once for each work, also if records are left. */
  remove(work: Work): void {
    const { share } = work;
    this.#works.delete(work);
    share.works.delete(work);
    share.records -= work.left;
    if (share.works.size === 0) this.#shares.delete(share.tenant);
    this.#size.works--;
    this.#size.records -= work.left;
    if (this.#growth.hasReceded(this.#total)) this.#growth = new Growth(this.#total);
  }

  /** For a post of the tenant with so many records, which has been held for so long. */
  roomFor(tenant: string, records: number, waitedMs: number): Room {
    const nowMs = this.#clock.monotonic();
    if (this.#pause !== null && nowMs - this.#pause.seenAtMs >= PAUSE_MEMORY_MS) this.#pause = null;
    const isPaused = this.#isPaused(nowMs);
    const isLimiting = isPaused || this.#isLimiting(nowMs);
    this.#isShared &&= isLimiting;
    if (!isLimiting) return 'free';
    const isFull = (size: Size) => size.works > WORKS_MIN && (isPaused || this.#exceedsLimit(size, records, nowMs));
    if (!isFull(this.#size)) return 'free';
    const own = this.#shares.get(tenant);
    const ownSize = own && this.#limitedTenants.has(tenant) ? { works: own.works.size, records: own.records } : NOTHING;
    // A slow queue that has just emptied responds quickly. Its waiting posts and retries must not all begin at once.
    const ahead = isFull(ownSize) ? ownSize : this.#sizeAhead(tenant, nowMs);
    if (!isFull(ahead)) {
      if (!this.#mayBeShared(nowMs)) return 'free';
      // The line can keep the stores so empty that they never have slow work of many tenants.
      return waitedMs < HELD_MS_MIN ? 'unknown' : 'full';
    }
    if (own !== undefined) this.#limitedTenants.add(tenant);
    if (isPaused) this.#pause = { records: this.#size.records, seenAtMs: nowMs };
    return 'full';
  }

  /** True if the tenant's post, which has been held for so long, must be refused. */
  isOverloaded(tenant: string, waitedMs: number): boolean {
    const nowMs = this.#clock.monotonic();
    const isRefused = this.#refusedTenants.has(tenant) || this.#refusedTenants.size > SLOW_TENANTS_MAX;
    if (isRefused && this.#isRefusing(nowMs)) return true;
    if (waitedMs < HELD_MS_MIN || this.#growth.recentSteps(nowMs) < this.#sensitivity.steps) return false;
    const recordsPerMs = this.#speed?.recordsPerMs ?? 0;
    if (recordsPerMs === 0 || this.#allowance.isRecovering(nowMs)) return false;
    return this.#total.records > recordsPerMs * (RESPONSE_MS_MAX + this.#allowance.ms(nowMs));
  }

  /** Each refusal prolongs the overload. */
  recordRefusal(tenant: string): void {
    const nowMs = this.#clock.monotonic();
    if (!this.#isRefusing(nowMs)) this.#refusedTenants.clear();
    if (this.#refusedTenants.size <= SLOW_TENANTS_MAX) this.#refusedTenants.add(tenant);
    this.#refusedAtMs = nowMs;
  }

  /** Some of the work has waited through a pause of its queue. */
  recordResumption(): void {
    this.#allowance.recordResumption(this.#clock.monotonic());
  }

  /** If only this tenant was refused, and it has left, the measurements say nothing about the other tenants. */
  endOverloadOf(tenant: string): void {
    if (!this.#isRefusing(this.#clock.monotonic())) return;
    if (this.#refusedTenants.size > 1 || !this.#refusedTenants.has(tenant)) return;
    this.#speed = null;
    this.#growth = new Growth(this.#total);
    this.#refusedAtMs = -Infinity;
    this.#isShared = false;
    this.holdUntilMeasured();
  }

  /** Keeps the line from entering stores whose speed is not known, as after a pause. */
  holdUntilMeasured(): void {
    if (this.#waiting.works === 0) return;
    this.#pause ??= { records: this.#size.records - 1, seenAtMs: this.#clock.monotonic() };
  }

  #insert(tenant: string, progress: Omit<Work, 'share'>): Work {
    const share = this.#shares.get(tenant) ?? { tenant, works: new Set(), records: 0 };
    const work = { ...progress, share };
    this.#shares.set(tenant, share);
    this.#works.add(work);
    share.works.add(work);
    share.records += work.left;
    this.#size.works++;
    this.#size.records += work.left;
    this.#recordSize(this.#clock.monotonic());
    return work;
  }

  get #total(): Size {
    return { works: this.#size.works + this.#waiting.works, records: this.#size.records + this.#waiting.records };
  }

  /** Adds what is done of the work to the rate of the stores. */
  #count(work: Work, nowMs: number): void {
    if (this.#speed === null || !this.#speed.isCurrent(nowMs)) return;
    const done = work.records - work.left;
    this.#speed.recordResponse(done - work.counted, this.#isRefusing(nowMs), nowMs);
    work.counted = done;
  }

  #recordSize(nowMs: number): void {
    this.#growth.recordSize(this.#total, this.#speed?.recordsPerMs ?? 0, nowMs);
  }

  #isPaused(nowMs: number): boolean {
    if (nowMs - this.#respondedAtMs < PAUSE_MS) return false;
    const [oldest] = this.#works;
    return oldest !== undefined && nowMs - oldest.sinceMs >= Math.max(PAUSE_MS, QUICKEST_FACTOR * this.#lastWindowMs);
  }

  #isRefusing(nowMs: number): boolean {
    return nowMs - this.#refusedAtMs < CALM_MS;
  }

  #isLimiting(nowMs: number): boolean {
    if (this.#pause !== null || this.#isRefusing(nowMs) || this.#growth.recentSteps(nowMs) > 0) return true;
    return this.#growth.hasRecentHigh(nowMs) && this.#hasSlowWork(this.#works, nowMs);
  }

  /** True if so many tenants have work behind slow work that the backlog is shared unless one of them overtakes it. */
  #mayBeShared(nowMs: number): boolean {
    if (nowMs - this.#overtakenAtMs < QUICK_MEMORY_MS) return false;
    return this.#shares.size > SLOW_TENANTS_MAX && this.#hasSlowWork(this.#works, nowMs);
  }

  #exceedsLimit({ works, records }: Size, postRecords: number, nowMs: number): boolean {
    const speed = this.#speed;
    if (speed === null || !speed.isCurrent(nowMs)) return records > (this.#pause?.records ?? Infinity);
    if (speed.recordsPerMs === 0) {
      // The rate will be known in half a second. A peak would add a second of work until then.
      return this.#hasSlowWork(this.#works, nowMs) || records > (this.#pause?.records ?? Infinity);
    }
    // After a pause and during an overload, windows take the same time because they are limited.
    const isFarAway = speed.isFarAway(Math.min(records / works, WINDOW_RECORDS_MAX));
    if (isFarAway && this.#pause === null && !this.#isRefusing(nowMs)) return false;
    // Posts take turns, so a post waits for no more of each larger one than its own size.
    const recordsPerMs = speed.rateAfter(this.#lastWindowMs);
    const msBeside = (size: number) => Math.min(records, works * Math.max(size, WINDOW_RECORDS_MAX)) / recordsPerMs;
    return msBeside(postRecords) > this.#sensitivity.fullMs && msBeside(WINDOW_RECORDS_MAX) > speed.unqueuedMs;
  }

  /** The part of the backlog that a new post of the tenant would wait for. */
  #sizeAhead(tenant: string, nowMs: number): Size {
    const own = this.#shares.get(tenant);
    const isSlow = own !== undefined && this.#hasSlowWork(own.works, nowMs);
    if (!isSlow && nowMs - (this.#quickAtMs.get(tenant) ?? -Infinity) < QUICK_MEMORY_MS) return NOTHING;
    if (this.#isShared) return this.#size;
    const slow = { tenants: 0, works: 0, records: 0 };
    for (const share of this.#shares.values()) {
      if (!this.#hasSlowWork(share.works, nowMs)) continue;
      slow.tenants++;
      slow.works += share.works.size;
      slow.records += share.records;
      this.#isShared = slow.tenants > SLOW_TENANTS_MAX;
      if (this.#isShared) return this.#size;
    }
    return isSlow ? slow : NOTHING;
  }

  #hasSlowWork(works: ReadonlySet<Work>, atMs: number): boolean {
    const [oldest] = works;
    return oldest !== undefined && atMs - oldest.sinceMs >= this.#sensitivity.slowMs;
  }
}
