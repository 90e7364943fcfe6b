import { type Clock, WINDOW_RECORDS_MAX } from '@tidemark/kernel';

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
}

/** How soon a backlog takes growth for an overload. */
export interface Sensitivity {
  /** Work that has been in progress for this long is slow. */
  readonly slowMs: number;
  /** The load is lasting when the backlog has grown in this many steps. */
  readonly steps: number;
}

interface Size {
  readonly works: number;
  readonly records: number;
}

const NOTHING: Size = { works: 0, records: 0 };

interface Pause {
  readonly seenAtMs: number;
  /** The limit of the work in the stores while their speed is not known. Each quick response raises it. */
  records: number;
}

interface Period {
  readonly records: number;
  readonly ms: number;
}

/** Senders commonly wait for 10 seconds. A lasting load is refused once a new post would take longer than this. */
const RESPONSE_MS_MAX = 9000;
/** The rate of the stores is certain enough for a first refusal when a post has been held for this long. */
const HELD_MS_MIN = 4000;
/** The stores are full if their work would take longer than this. */
const WAIT_MS_MAX = 2500;
/** A window has waited for others if it takes more than this multiple of the quickest one's time. */
const QUICKEST_FACTOR = 1.5;
/** A window that has taken longer than this has waited, however far away the stores are. */
const WINDOW_MS_MAX = 5000;
/** So much work is always admitted, so that the stores are not idle between two posts. */
const WORKS_MIN = 1;

/** The rate is measured over this many periods. Each ends with the first slow response after `PERIOD_MS`. */
const PERIODS = 8;
const PERIOD_MS = 500;

/** A step of growth multiplies the number of works by this factor, and adds this much to the wait. */
const STEP_FACTOR = 1.1;
const STEP_WAIT_MS = 400;
/** A few records also come together by chance, so they must add a longer wait. */
const FEW_RECORDS = 12;
const FEW_RECORDS_WAIT_MS = 1500;
/** All growth within this time is one step. */
const STEP_MS = 500;

/** The stores have paused if they respond to nothing for this long, and are slower than before. */
const PAUSE_MS = 1000;

/** Growth and measurements that are older than this belong to an earlier load. */
const MEMORY_MS = 10_000;
/** Lasting growth is remembered longer, because a slow rise needs time to exceed what chance or a pause explains. */
const LASTING_MEMORY_MS = 20_000;
const LASTING_STEPS = 3;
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
 * Only the responses to slow work count. So the quick responses to other tenants do not hide one tenant's slow queue,
 * and do not make the pause of one queue look like an overload.
 */
export class Backlog {
  readonly #clock: Clock;
  readonly #sensitivity: Sensitivity;
  /** Only the tenants that have work. */
  readonly #shares = new Map<string, Share>();
  /** Oldest first. */
  readonly #works = new Set<Work>();
  /** When each tenant's work last overtook slow work. It is recorded only while work is limited. */
  readonly #quickAtMs = new Map<string, number>();
  /** The tenants that have found the stores full while they had work. */
  readonly #limitedTenants = new Set<string>();
  readonly #size = { works: 0, records: 0 };
  /** The posts in the line. */
  readonly #waiting = { works: 0, records: 0 };
  #speed: Speed | null = null;
  #growth = new Growth(NOTHING);
  #refusedAtMs = -Infinity;
  #respondedAtMs = -Infinity;
  /** How long the last window took. Infinity before the first response, and after a failure. */
  #lastWindowMs = Infinity;
  /** The last pause, until the line is empty. */
  #pause: Pause | null = null;
  /** Many tenants have had slow work at once, and nothing has overtaken slow work since. */
  #isShared = false;

  constructor(clock: Clock, sensitivity: Sensitivity) {
    this.#clock = clock;
    this.#sensitivity = sensitivity;
  }

  add(tenant: string, records: number): Work {
    const nowMs = this.#clock.monotonic();
    const share = this.#shares.get(tenant) ?? { tenant, works: new Set(), records: 0 };
    const work = { share, records, sinceMs: nowMs, left: records };
    this.#shares.set(tenant, share);
    this.#works.add(work);
    share.works.add(work);
    share.records += records;
    this.#size.works++;
    this.#size.records += records;
    this.#recordSize(nowMs);
    return work;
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
    this.#lastWindowMs = (elapsedMs * Math.min(work.records, WINDOW_RECORDS_MAX)) / (work.records - work.left);
    this.#respondedAtMs = nowMs;
    if (elapsedMs < this.#sensitivity.slowMs) {
      if (this.#pause !== null) this.#pause.records += done;
      // A store that has just caught up responds quickly to everybody. So a response shows that its tenant does not
      // wait behind the backlog only if it has overtaken work that was already slow when it began.
      if (work.left > 0 || !this.#isLimiting(nowMs) || !this.#hasSlowWork(this.#works, work.sinceMs)) return;
      this.#isShared = false;
      this.#quickAtMs.set(work.share.tenant, nowMs);
      return;
    }
    if (this.#speed === null || !this.#speed.isCurrent(nowMs)) {
      this.#speed = new Speed(nowMs);
      this.#quickAtMs.clear();
      this.#limitedTenants.clear();
    }
    // Work that has waited through a pause does not show how far away the stores are.
    if (this.#pause === null || work.sinceMs > this.#pause.seenAtMs) this.#speed.recordWindow(this.#lastWindowMs);
    this.#speed.recordResponse(done, this.#isRefusing(nowMs), nowMs);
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

  /** True if a post of the tenant, with so many records, must not begin now. */
  holds(tenant: string, records: number): boolean {
    const nowMs = this.#clock.monotonic();
    if (this.#pause !== null && nowMs - this.#pause.seenAtMs >= MEMORY_MS) this.#pause = null;
    const isPaused = this.#isPaused(nowMs);
    const isLimiting = isPaused || this.#isLimiting(nowMs);
    this.#isShared &&= isLimiting;
    if (!isLimiting) return false;
    const isFull = (size: Size) => size.works > WORKS_MIN && (isPaused || this.#exceedsLimit(size, records, nowMs));
    if (!isFull(this.#size)) return false;
    const own = this.#shares.get(tenant);
    const ownSize = own && this.#limitedTenants.has(tenant) ? { works: own.works.size, records: own.records } : NOTHING;
    // A slow queue that has just emptied responds quickly. Its waiting posts and retries must not all begin at once.
    const ahead = isFull(ownSize) ? ownSize : this.#sizeAhead(tenant, nowMs);
    if (!isFull(ahead)) return false;
    if (own !== undefined) this.#limitedTenants.add(tenant);
    if (isPaused) this.#pause = { records: this.#size.records, seenAtMs: nowMs };
    return true;
  }

  /** True if a post that has been held for so long must be refused. */
  isOverloaded(waitedMs: number): boolean {
    const nowMs = this.#clock.monotonic();
    if (this.#isRefusing(nowMs)) return true;
    if (waitedMs < HELD_MS_MIN || this.#growth.recentSteps(nowMs) < this.#sensitivity.steps) return false;
    const recordsPerMs = this.#speed?.recordsPerMs ?? 0;
    return recordsPerMs > 0 && this.#total.records > recordsPerMs * RESPONSE_MS_MAX;
  }

  /** Each refusal prolongs the overload. */
  recordRefusal(): void {
    this.#refusedAtMs = this.#clock.monotonic();
  }

  get #total(): Size {
    return { works: this.#size.works + this.#waiting.works, records: this.#size.records + this.#waiting.records };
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
    return this.#pause !== null || this.#isRefusing(nowMs) || this.#growth.recentSteps(nowMs) > 0;
  }

  #exceedsLimit({ works, records }: Size, postRecords: number, nowMs: number): boolean {
    const speed = this.#speed;
    if (speed === null || !speed.isCurrent(nowMs) || speed.recordsPerMs === 0)
      return records > (this.#pause?.records ?? Infinity);
    // After a pause and during an overload, windows take the same time because they are limited.
    if (speed.isUniform && this.#pause === null && !this.#isRefusing(nowMs)) return false;
    // Posts take turns, so a post waits for no more of each larger one than its own size.
    const msBeside = (size: number) =>
      Math.min(records, works * Math.max(size, WINDOW_RECORDS_MAX)) / speed.recordsPerMs;
    return msBeside(postRecords) > WAIT_MS_MAX && msBeside(WINDOW_RECORDS_MAX) > speed.unqueuedMs;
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

/** How fast the stores complete slow work. */
class Speed {
  recordsPerMs = 0;
  readonly #periods: Period[] = [];
  #periodSinceMs: number;
  #periodRecords = 0;
  /** How long windows take. */
  #quickestMs = Infinity;
  #slowestMs = 0;

  constructor(nowMs: number) {
    this.#periodSinceMs = nowMs;
  }

  isCurrent(nowMs: number): boolean {
    return nowMs - this.#periodSinceMs < MEMORY_MS;
  }

  /** A window that takes up to this long has not waited for others. */
  get unqueuedMs(): number {
    return this.#quickestMs === Infinity ? 0 : QUICKEST_FACTOR * this.#quickestMs;
  }

  /** If all windows take about the same time, the stores are far away, and nothing shows that work waits for them. */
  get isUniform(): boolean {
    return this.#slowestMs <= this.unqueuedMs;
  }

  recordWindow(ms: number): void {
    this.#quickestMs = Math.min(this.#quickestMs, ms, WINDOW_MS_MAX);
    this.#slowestMs = Math.max(this.#slowestMs, ms);
  }

  recordResponse(records: number, isRefusing: boolean, nowMs: number): void {
    this.#periodRecords += records;
    const ms = nowMs - this.#periodSinceMs;
    if (ms < PERIOD_MS) return;
    this.#periods.push({ records: this.#periodRecords, ms });
    if (this.#periods.length > PERIODS) this.#periods.shift();
    this.#periodSinceMs = nowMs;
    this.#periodRecords = 0;
    this.recordsPerMs = rateOf(isRefusing ? this.#periods : withoutPause(this.#periods));
  }
}

/** Leaves out the longest of several periods, because it may contain a pause. */
function withoutPause(periods: readonly Period[]): readonly Period[] {
  return periods.length === 1 ? periods : periods.toSorted((a, b) => b.ms - a.ms).slice(1);
}

function rateOf(periods: readonly Period[]): number {
  const records = periods.reduce((sum, period) => sum + period.records, 0);
  const ms = periods.reduce((sum, period) => sum + period.ms, 0);
  return records / ms;
}

/**
 * Counts the steps in which a backlog has grown. Each step needs a slow response since the step before. Works and
 * records must both grow, because a few more single events beside a batch, or a larger batch, are no new load.
 */
class Growth {
  /** The largest size up to the end of the last step. */
  readonly #high: { works: number; records: number };
  #steps = 0;
  #stepAtMs = -Infinity;
  /** The records at the start of the last step. */
  #stepRecords = 0;
  #responseAtMs = -Infinity;

  constructor({ works, records }: Size) {
    this.#high = { works, records };
  }

  recentSteps(nowMs: number): number {
    const memoryMs = this.#steps >= LASTING_STEPS ? LASTING_MEMORY_MS : MEMORY_MS;
    return nowMs - this.#stepAtMs < memoryMs ? this.#steps : 0;
  }

  /** True if the backlog has shrunk so far that its growth is over. */
  hasReceded({ works }: Size): boolean {
    return works < this.#high.works / 2;
  }

  recordResponse(nowMs: number): void {
    this.#responseAtMs = nowMs;
  }

  recordSize({ works, records }: Size, recordsPerMs: number, nowMs: number): void {
    const high = this.#high;
    const mayStep = this.#responseAtMs > this.#stepAtMs && nowMs - this.#stepAtMs >= STEP_MS;
    if (mayStep) {
      const waitMs = records - this.#stepRecords < FEW_RECORDS ? FEW_RECORDS_WAIT_MS : STEP_WAIT_MS;
      if (works <= STEP_FACTOR * high.works || records <= high.records + recordsPerMs * waitMs) return;
      this.#steps = this.recentSteps(nowMs) + 1;
      this.#stepAtMs = nowMs;
      this.#stepRecords = records;
    }
    high.works = Math.max(high.works, works);
    high.records = Math.max(high.records, records);
  }
}
