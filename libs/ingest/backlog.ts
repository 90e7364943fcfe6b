import { type Clock, WINDOW_RECORDS_MAX } from '@tidemark/kernel';

/** One tenant's part of a backlog. */
interface Share {
  readonly tenant: string;
  /** Oldest first. */
  readonly works: Set<Work>;
  records: number;
}

/** Records of one tenant that wait for the stores. */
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
  /** Which part of a work is left, on average, while it is in progress. */
  readonly partLeft: number;
  /** Chance explains a backlog of few works that would take up to this long. */
  readonly chanceWaitMs: number;
  /** A recent pause of the stores explains any backlog that would take up to this long. */
  readonly pauseWaitMs: number;
}

interface Size {
  readonly works: number;
  readonly records: number;
}

const NOTHING: Size = { works: 0, records: 0 };

interface Period {
  readonly records: number;
  readonly ms: number;
}

/** The backlog is too long if it would take longer than this. Senders commonly wait for 10 seconds. */
const WAIT_MS_MAX = 2500;
/** Where even the quickest work takes long, the limit is this multiple of its duration instead. */
const QUICKEST_FACTOR = 1.5;
/** A window that has taken longer than this has waited, however far away the stores are. */
const WINDOW_MS_MAX = 5000;
/** So much work is always admitted, so that the stores are not idle between two posts. */
const WORKS_MIN = 2;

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

/** Up to this many works also come together by chance, in stores that are busy but keep up. */
const FEW_WORKS = 24;
/** The stores have paused if work has waited for this long without any response. */
const PAUSE_MS = 2000;
/** Busy stores need this long to catch up after a pause. */
const CATCH_UP_MS = 30_000;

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
 * The work that waits for the stores, and whether more of it should be refused (OPS-4). A long backlog alone is no
 * overload: it must also keep growing while the stores respond. That rules out a burst, which grows it once; a pause,
 * in which nothing responds; and senders that wait for each response, whose number limits it.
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
  /** When each tenant's work last overtook slow work. It is recorded only during an overload. */
  readonly #quickAtMs = new Map<string, number>();
  /** The tenants that have been refused while they had work. */
  readonly #refusedTenants = new Set<string>();
  readonly #size = { works: 0, records: 0 };
  #speed: Speed | null = null;
  #growth = new Growth(this.#size);
  #refusedAtMs = -Infinity;
  #respondedAtMs = -Infinity;
  #pauseEndedAtMs = -Infinity;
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
    this.#growth.recordSize(this.#size, this.#speed?.recordsPerMs ?? 0, nowMs);
    return work;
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
    if (Math.min(elapsedMs, nowMs - this.#respondedAtMs) >= PAUSE_MS) this.#pauseEndedAtMs = nowMs;
    this.#respondedAtMs = nowMs;
    if (elapsedMs < this.#sensitivity.slowMs) {
      // A store that has just caught up responds quickly to everybody. So a response shows that its tenant does not
      // wait behind the backlog only if it has overtaken work that was already slow when it began.
      if (!this.#isOverloaded(nowMs) || !this.#hasSlowWork(this.#works, work.sinceMs)) return;
      this.#isShared = false;
      this.#quickAtMs.set(work.share.tenant, nowMs);
      return;
    }
    if (this.#speed === null || !this.#speed.isCurrent(nowMs)) {
      this.#speed = new Speed(this.#sensitivity.partLeft, nowMs);
      this.#quickAtMs.clear();
      this.#refusedTenants.clear();
    }
    this.#speed.recordResponse(work, done, this.#isRefusing(nowMs), nowMs);
    this.#growth.recordResponse(nowMs);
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
    if (this.#growth.hasReceded(this.#size)) this.#growth = new Growth(this.#size);
  }

  /** True if a new post of the tenant must be refused. Each refusal prolongs the overload. */
  refuses(tenant: string): boolean {
    const nowMs = this.#clock.monotonic();
    const isOverloaded = this.#isOverloaded(nowMs);
    this.#isShared &&= isOverloaded;
    if (!isOverloaded || !this.#isTooLong(this.#size, nowMs)) return false;
    if (!this.#isRefusing(nowMs) && this.#mayCatchUp(nowMs)) return false;
    const own = this.#shares.get(tenant);
    // A slow queue that has just emptied responds quickly. Its retries must not all be admitted at once.
    const isLimited = own !== undefined && this.#refusedTenants.has(tenant);
    const isOwnTooLong = isLimited && this.#isTooLong({ works: own.works.size, records: own.records }, nowMs);
    if (!isOwnTooLong && !this.#isTooLong(this.#sizeAhead(tenant, nowMs), nowMs)) return false;
    if (own !== undefined) this.#refusedTenants.add(tenant);
    this.#refusedAtMs = nowMs;
    return true;
  }

  #isRefusing(nowMs: number): boolean {
    return nowMs - this.#refusedAtMs < CALM_MS;
  }

  #isOverloaded(nowMs: number): boolean {
    return this.#isRefusing(nowMs) || this.#growth.recentSteps(nowMs) >= this.#sensitivity.steps;
  }

  /** True if chance or a pause explains the backlog, although it has grown. */
  #mayCatchUp(nowMs: number): boolean {
    const { chanceWaitMs, pauseWaitMs } = this.#sensitivity;
    const waitMs = this.#size.records / (this.#speed?.recordsPerMs ?? 0);
    if (nowMs - this.#pauseEndedAtMs < CATCH_UP_MS && waitMs <= pauseWaitMs) return true;
    return this.#size.works <= FEW_WORKS && waitMs <= chanceWaitMs;
  }

  #isTooLong({ works, records }: Size, nowMs: number): boolean {
    return (
      works > WORKS_MIN && this.#speed !== null && this.#speed.isCurrent(nowMs) && records > this.#speed.recordsMax
    );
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
  /** The backlog that the stores complete within the longest acceptable wait. Unlimited until the rate is known. */
  recordsMax = Infinity;
  recordsPerMs = 0;
  readonly #partLeft: number;
  readonly #periods: Period[] = [];
  #periodSinceMs: number;
  #periodRecords = 0;
  /** How long works take as a whole, at their pace so far. */
  #quickestMs = Infinity;
  #slowestMs = 0;

  constructor(partLeft: number, nowMs: number) {
    this.#partLeft = partLeft;
    this.#periodSinceMs = nowMs;
  }

  isCurrent(nowMs: number): boolean {
    return nowMs - this.#periodSinceMs < MEMORY_MS;
  }

  recordResponse(work: Work, records: number, isRefusing: boolean, nowMs: number): void {
    const wholeMs = ((nowMs - work.sinceMs) * work.records) / (work.records - work.left);
    const windows = Math.ceil(work.records / WINDOW_RECORDS_MAX);
    this.#quickestMs = Math.min(this.#quickestMs, wholeMs, windows * WINDOW_MS_MAX);
    this.#slowestMs = Math.max(this.#slowestMs, wholeMs);
    this.#periodRecords += records;
    const ms = nowMs - this.#periodSinceMs;
    if (ms < PERIOD_MS) return;
    this.#periods.push({ records: this.#periodRecords, ms });
    if (this.#periods.length > PERIODS) this.#periods.shift();
    this.#periodSinceMs = nowMs;
    this.#periodRecords = 0;
    this.recordsPerMs = rateOf(isRefusing ? this.#periods : withoutPause(this.#periods));
    // If all work takes about the same time, the stores are far away, and nothing shows that it waits for them.
    const unqueuedMs = QUICKEST_FACTOR * this.#quickestMs;
    if (this.#slowestMs <= unqueuedMs) return;
    this.recordsMax = this.recordsPerMs * Math.max(WAIT_MS_MAX, this.#partLeft * unqueuedMs);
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
