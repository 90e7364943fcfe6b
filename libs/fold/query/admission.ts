/**
 * Queries share one event loop and one heap with the fold and the probes. So only a few scan at a time:
 *
 *     count the query ─▶ a slot of its caller ─▶ a slot of its pool ─▶ scan ─▶ if it grows, the pool's large slot
 *
 * Customers, who may query only their own groups, have a pool apart from readers such as a billing run. There is
 * memory for only one large query, so that of a customer ends when a reader's needs it.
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
  readonly large: Semaphore;
  readonly callerLimits: Limits;
  readonly callers: Map<string | null, Share>;
}

const CUSTOMERS: Limits = { scansMax: 4, queriesMax: 2000 };
const ONE_CUSTOMER: Limits = { scansMax: 2, queriesMax: 100 };
const READERS: Limits = { scansMax: 6, queriesMax: 2000 };
const ONE_READER: Limits = { scansMax: 4, queriesMax: 1000 };

const WAIT_MS_MAX = 20_000;
const RETRY_AFTER_MS = 1000;
/** Only one query of a pool at a time may hold more memory than this. */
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
  #scans = 0;
  #largeReaders = 0;

  constructor({ clock, sleeper }: { readonly clock: Clock; readonly sleeper: Sleeper }) {
    this.#clock = clock;
    this.#sleeper = sleeper;
  }

  /** Throws `overloaded` at once if too many queries are open, and from `turn` if the wait is too long. */
  async run<T>(caller: QueryCaller, signal: AbortSignal, query: (turn: ScanTurn) => Promise<T>): Promise<T> {
    const pool = caller.isCustomer ? this.#customers : this.#readers;
    const { all, callers, callerLimits } = pool;
    const own = callers.get(caller.name) ?? createShare(callerLimits);
    if (own.queries >= own.queriesMax) throw overloaded(`this caller already has ${own.queriesMax} open queries`);
    if (all.queries >= all.queriesMax) throw overloaded('too many queries are waiting');
    callers.set(caller.name, own);
    own.queries++;
    all.queries++;
    try {
      return await query((scan) => this.#inSlots(own, all, signal, () => this.#scan(pool, signal, scan)));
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
    void this.#sleeper.sleep(WAIT_MS_MAX, AbortSignal.any([signal, ended.signal])).then(() => {
      if (!ended.signal.aborted) late.abort(overloaded(`the query has waited ${WAIT_MS_MAX / 1000} s behind others`));
    });
    try {
      return await own.slots.run(() => all.slots.run(work, late.signal), late.signal);
    } finally {
      // Without a reason, the abort would build an exception with a stack trace for every query.
      ended.abort('ended');
    }
  }

  async #scan<T>(
    pool: Pool,
    signal: AbortSignal,
    scan: (pause: (bytes: number) => Promise<void>) => Promise<T>,
  ): Promise<T> {
    const ended = Promise.withResolvers<void>();
    const { all, large } = pool;
    const isReader = pool === this.#readers;
    let largeSlot: Promise<void> | undefined;
    this.#scans++;
    try {
      // Otherwise many short queries would follow each other within one turn of the event loop.
      await this.#rest(all, 1);
      let restedAtMs = this.#clock.monotonic();
      return await scan(async (bytes) => {
        if (bytes > SMALL_BYTES_MAX && largeSlot === undefined) {
          largeSlot = this.#takeLargeSlot(large, ended.promise, signal);
          if (isReader) this.#largeReaders++;
        }
        await largeSlot;
        if (largeSlot && !isReader && this.#largeReaders > 0) throw overloaded('another large query is running');
        const workedMs = this.#clock.monotonic() - restedAtMs;
        if (workedMs < YIELD_MS) return;
        await this.#rest(all, workedMs);
        restedAtMs = this.#clock.monotonic();
      });
    } finally {
      this.#scans--;
      if (largeSlot && isReader) this.#largeReaders--;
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
  #takeLargeSlot(large: Semaphore, ended: Promise<void>, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const hold = (): Promise<void> => {
        resolve();
        return ended;
      };
      large.run(hold, signal).catch(() => reject(new Fault('deadline', 'the query was cancelled')));
    });
  }
}

function createPool(limits: Limits, callerLimits: Limits): Pool {
  return { all: createShare(limits), large: new Semaphore(1), callerLimits, callers: new Map() };
}

function createShare({ scansMax, queriesMax }: Limits): Share {
  return { slots: new Semaphore(scansMax), queriesMax, queries: 0 };
}

function overloaded(reason: string): Fault {
  return new Fault('overloaded', `${reason}: retry, and send fewer at once`, { retryAfterMs: RETRY_AFTER_MS });
}
