/**
 * Queries share one event loop and one heap with the fold and the probes. So only a few scan at a time:
 *
 *     count the query ─▶ a slot of its caller ─▶ a slot of its pool ─▶ scan ─▶ if it grows large, the one large slot
 *
 * Customers, who may query only their own groups, have a pool apart from readers such as a billing run. A query that
 * has begun to scan may have to wait for another one, but never fails because of it.
 */
import { type Clock, Fault, Semaphore, type Sleeper } from '@tidemark/kernel';

export interface QueryCaller {
  /** Null without authentication, where all requests count as one caller. */
  readonly name: string | null;
  readonly isCustomer: boolean;
}

/** Runs a scan when its turn comes. Between pages, the scan must call `pause` with the memory that it holds. */
export type ScanTurn = <T>(scan: (pause: (bytes: number) => Promise<void>) => Promise<T>) => Promise<T>;

interface Limits {
  readonly scansMax: number;
  /** Queries that scan or wait. */
  readonly queriesMax: number;
}

interface Share {
  readonly slots: Semaphore;
  readonly queriesMax: number;
  queries: number;
}

interface Pool {
  readonly all: Share;
  readonly callerLimits: Limits;
  readonly callers: Map<string | null, Share>;
}

const CUSTOMERS: Limits = { scansMax: 4, queriesMax: 2000 };
const ONE_CUSTOMER: Limits = { scansMax: 2, queriesMax: 100 };
const READERS: Limits = { scansMax: 6, queriesMax: 2000 };
const ONE_READER: Limits = { scansMax: 4, queriesMax: 1000 };

const WAIT_MS_MAX = 20_000;
const RETRY_AFTER_MS = 1000;
/** Only one query at a time may hold more memory than this. */
const SMALL_BYTES_MAX = 8_000_000;
/** Embedded stores respond without leaving the event loop, so a query leaves it after this long. */
const YIELD_MS = 5;
/** With more queries than this in a pool, its scans rest between pages. */
const CROWD = 32;
/** Time beyond this was spent waiting, not working. */
const WORK_MS_MAX = 25;

export class QueryAdmission {
  readonly #clock: Clock;
  readonly #sleeper: Sleeper;
  readonly #customers = createPool(CUSTOMERS, ONE_CUSTOMER);
  readonly #readers = createPool(READERS, ONE_READER);
  readonly #large = new Semaphore(1);
  #scans = 0;

  constructor({ clock, sleeper }: { readonly clock: Clock; readonly sleeper: Sleeper }) {
    this.#clock = clock;
    this.#sleeper = sleeper;
  }

  /** Throws `overloaded` at once if too many queries are open, and from `turn` if the wait is too long. */
  async run<T>(caller: QueryCaller, signal: AbortSignal, query: (turn: ScanTurn) => Promise<T>): Promise<T> {
    const { all, callers, callerLimits } = caller.isCustomer ? this.#customers : this.#readers;
    const own = callers.get(caller.name) ?? createShare(callerLimits);
    if (own.queries >= own.queriesMax) throw overloaded(`this caller already has ${own.queriesMax} open queries`);
    if (all.queries >= all.queriesMax) throw overloaded('too many queries are waiting');
    callers.set(caller.name, own);
    own.queries++;
    all.queries++;
    try {
      return await query((scan) => this.#inSlots(own, all, signal, () => this.#scan(all, signal, scan)));
    } finally {
      own.queries--;
      all.queries--;
      if (own.queries === 0) callers.delete(caller.name);
    }
  }

  async #inSlots<T>(own: Share, all: Share, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    const ended = new AbortController();
    const late = new AbortController();
    // The sleep also ends when the caller leaves. An abort has no effect once the work has begun.
    void this.#sleeper
      .sleep(WAIT_MS_MAX, AbortSignal.any([signal, ended.signal]))
      .then(() => late.abort(overloaded(`the query has waited ${WAIT_MS_MAX / 1000} s behind others`)));
    try {
      return await own.slots.run(() => all.slots.run(work, late.signal), late.signal);
    } finally {
      ended.abort();
    }
  }

  async #scan<T>(
    pool: Share,
    signal: AbortSignal,
    scan: (pause: (bytes: number) => Promise<void>) => Promise<T>,
  ): Promise<T> {
    const ended = Promise.withResolvers<void>();
    let largeSlot: Promise<void> | undefined;
    this.#scans++;
    try {
      // Otherwise many short queries would follow each other within one turn of the event loop.
      await this.#rest(pool, 1);
      let restedAtMs = this.#clock.monotonic();
      return await scan(async (bytes) => {
        if (bytes > SMALL_BYTES_MAX) largeSlot ??= this.#takeLargeSlot(ended.promise, signal);
        await largeSlot;
        const workedMs = this.#clock.monotonic() - restedAtMs;
        if (workedMs < YIELD_MS) return;
        await this.#rest(pool, workedMs);
        restedAtMs = this.#clock.monotonic();
      });
    } finally {
      this.#scans--;
      ended.resolve();
    }
  }

  /**
   * Node accepts one connection in each turn of the event loop. If every turn had a page of a scan, a probe would wait
   * for seconds behind the connections of a crowd. A rest that outlasts the pages of all other scans leaves free turns.
   */
  #rest(pool: Share, workedMs: number): Promise<void> {
    return this.#sleeper.sleep(pool.queries > CROWD ? this.#scans * Math.min(workedMs, WORK_MS_MAX) : 0);
  }

  /** Resolves when the slot is taken, and keeps it until `ended`. */
  #takeLargeSlot(ended: Promise<void>, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const hold = (): Promise<void> => {
        resolve();
        return ended;
      };
      this.#large.run(hold, signal).catch(() => reject(new Fault('deadline', 'the query was cancelled')));
    });
  }
}

function createPool(limits: Limits, callerLimits: Limits): Pool {
  return { all: createShare(limits), callerLimits, callers: new Map() };
}

function createShare({ scansMax, queriesMax }: Limits): Share {
  return { slots: new Semaphore(scansMax), queriesMax, queries: 0 };
}

function overloaded(reason: string): Fault {
  return new Fault('overloaded', `${reason}: retry, and send fewer at once`, { retryAfterMs: RETRY_AFTER_MS });
}
