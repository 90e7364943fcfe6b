import { type Handle, MaybeStored, isBusy, mapError, prepareTransaction } from '@tidemark/driver/sqlite';
import { type BackoffShape, type Clock, Fault, type Random, type Sleeper, backoffMs } from '@tidemark/kernel';
import Sqlite from 'better-sqlite3';

/** Bounds of one transaction: how long it blocks other processes, and how much of the write-ahead log it takes. */
const WRITES_MAX = 1024;
const BYTES_MAX = 8 * 1024 * 1024;
/** How long a write waits for another process. */
const BUSY_PATIENCE_MS = 5000;
const BUSY_BACKOFF: BackoffShape = { baseMs: 1, ceilingMs: 50 };

export interface Write<T> {
  /**
   * Called once per attempt, inside the transaction. What it throws fails every write of the transaction, so a refusal
   * is returned.
   */
  readonly work: (nowMs: number) => T;
  /**
   * If true, the write is on disk when it resolves. Otherwise a power cut may undo it, but nothing durable that came
   * after it.
   */
  readonly durable: boolean;
  /** There may be something new to fetch. */
  readonly wakes: boolean;
  readonly bytes?: number;
}

/** Keeps state for the length of a transaction. */
export interface Participant {
  begin(nowMs: number): void;
  /** Called inside the transaction, after its last write. */
  finish(nowMs: number): void;
}

export interface QueueWriteBatcherOptions {
  readonly db: Handle;
  readonly checkFile: () => void;
  readonly queueClock: QueueClock;
  readonly participants: readonly Participant[];
  readonly onWake: () => void;
  readonly clock: Clock;
  readonly sleeper: Sleeper;
  readonly random: Random;
}

interface Waiting {
  readonly write: Write<unknown>;
  readonly resolve: (value: unknown) => void;
  readonly reject: (failure: unknown) => void;
}

/**
 * All writes go through here. The writes of one turn of the event loop become one transaction and one fsync, in the
 * order of the calls; each caller gets its own result. Callers wait for their writes, which bounds how many there are.
 */
export class QueueWriteBatcher {
  readonly #options: QueueWriteBatcherOptions;
  readonly #transact;
  #waiting: Waiting[] = [];
  #draining: Promise<void> | undefined;
  #closed = false;
  #durable: boolean | undefined;
  #mayHaveLostFrames = false;

  constructor(options: QueueWriteBatcherOptions) {
    this.#options = options;
    this.#transact = prepareTransaction(options.db);
  }

  /** Rejects with a fault whose outcome says whether the write was done. */
  run<T>(write: Write<T>): Promise<T> {
    if (this.#closed) return Promise.reject(new Fault('unavailable', 'the broker is closed'));
    return new Promise<T>((resolve, reject) => {
      this.#waiting.push({ write, resolve: resolve as (value: unknown) => void, reject });
      this.#draining ??= this.#drain();
    });
  }

  /** Resolves when the waiting writes have finished. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#draining;
  }

  async #drain(): Promise<void> {
    while (this.#waiting.length > 0) {
      await this.#options.sleeper.sleep(0); // The rest of this turn joins.
      await this.#write(this.#take());
    }
    this.#draining = undefined;
  }

  #take(): Waiting[] {
    let bytes = 0;
    const fits = ({ write }: Waiting, at: number) => at < WRITES_MAX && (bytes += write.bytes ?? 0) <= BYTES_MAX;
    const end = this.#waiting.findIndex((write, at) => at > 0 && !fits(write, at));
    return this.#waiting.splice(0, end < 0 ? this.#waiting.length : end);
  }

  async #write(batch: readonly Waiting[]): Promise<void> {
    try {
      const results = await this.#whenFree(() => this.#commit(batch));
      if (batch.some(({ write }) => write.wakes)) this.#options.onWake();
      batch.forEach(({ resolve }, at) => resolve(results[at]));
    } catch (failure) {
      const fault = writeFault(failure, this.#options.db.name);
      for (const { reject } of batch) reject(fault);
    }
  }

  /** Tries again while another process writes. */
  async #whenFree<T>(attempt: () => T): Promise<T> {
    const { clock, sleeper, random } = this.#options;
    const endsAtMs = clock.monotonic() + BUSY_PATIENCE_MS;
    for (let attempts = 0; ; attempts++) {
      try {
        return attempt();
      } catch (thrown) {
        if (thrown instanceof MaybeStored || !isBusy(thrown) || clock.monotonic() >= endsAtMs) throw thrown;
      }
      await sleeper.sleep(backoffMs(attempts, BUSY_BACKOFF, random));
    }
  }

  #commit(batch: readonly Waiting[]): unknown[] {
    const { db, checkFile, queueClock, participants } = this.#options;
    checkFile();
    // A transaction is still open if an earlier rollback failed.
    if (db.inTransaction) db.exec('ROLLBACK');
    this.#rescueFrames();
    this.#setDurable(batch.some(({ write }) => write.durable));
    try {
      return this.#transact(() => {
        const nowMs = queueClock.tick();
        for (const participant of participants) participant.begin(nowMs);
        const results = batch.map(({ write }) => write.work(nowMs));
        for (const participant of participants) participant.finish(nowMs);
        return results;
      });
    } catch (failure) {
      this.#mayHaveLostFrames = failure instanceof MaybeStored;
      throw failure;
    }
  }

  /**
   * After a failed fsync the system may have dropped parts of the write-ahead log that were not on disk yet, even of
   * earlier transactions. What is still in its cache is moved to the main file before anything is appended: a later
   * transaction would be lost behind a gap.
   */
  #rescueFrames(): void {
    if (!this.#mayHaveLostFrames) return;
    const busy = this.#options.db.pragma('wal_checkpoint(TRUNCATE)', { simple: true });
    if (Number(busy) !== 0) throw new Sqlite.SqliteError('the write-ahead log is in use', 'SQLITE_BUSY');
    this.#mayHaveLostFrames = false;
  }

  #setDurable(durable: boolean): void {
    if (this.#durable === durable) return;
    this.#options.db.pragma(`synchronous = ${durable ? 'FULL' : 'NORMAL'}`);
    this.#durable = durable;
  }
}

/**
 * A write that may be stored keeps the code of its cause: a disk error is `unavailable`, which HTTP answers with 503
 * and `Retry-After`.
 */
export function writeFault(failure: unknown, file: string): Fault {
  if (!(failure instanceof MaybeStored)) return mapError(failure, file);
  const { code, message } = mapError(failure.cause, file);
  const detail = `${message} at the end of a write, which may be stored`;
  return new Fault(code, detail, { outcome: 'unknown', cause: failure.cause });
}

/** Smaller steps back are ignored, and make a wait longer by as much. Also bounds how often the clock is written. */
const STEP_MS = 1000;

interface ClockRow {
  readonly ahead_ms: bigint;
  readonly latest_ms: bigint;
}

/**
 * The time of the queue: the wall clock, the only one that processes share, but it never goes back. When the wall clock
 * is set back, the difference is added from then on; otherwise ack waits, windows and leases would last longer by that
 * step. A step forward ends them early.
 */
export class QueueClock {
  readonly #clock: Clock;
  readonly #read;
  readonly #write;

  constructor(db: Handle, clock: Clock) {
    this.#clock = clock;
    this.#read = db.prepare<[], ClockRow>('SELECT ahead_ms, latest_ms FROM clock').safeIntegers();
    this.#write = db.prepare('UPDATE clock SET ahead_ms = ?, latest_ms = ?');
  }

  /** The time, for reads. `wentBack`: it stands still until the next write. */
  look(): { readonly nowMs: number; readonly wentBack: boolean } {
    const { nowMs, latestMs } = this.#times();
    return { nowMs: Math.max(nowMs, latestMs), wentBack: latestMs - nowMs > STEP_MS };
  }

  /** The time of a write transaction; called inside it. */
  tick(): number {
    const { nowMs, latestMs, aheadMs } = this.#times();
    if (latestMs - nowMs > STEP_MS) this.#write.run(aheadMs + latestMs - nowMs, latestMs);
    else if (nowMs - latestMs > STEP_MS) this.#write.run(aheadMs, nowMs);
    return Math.max(nowMs, latestMs);
  }

  #times(): { readonly nowMs: number; readonly latestMs: number; readonly aheadMs: number } {
    const { ahead_ms, latest_ms } = this.#read.get()!;
    const aheadMs = Number(ahead_ms);
    return { nowMs: Math.floor(this.#clock.now()) + aheadMs, latestMs: Number(latest_ms), aheadMs };
  }
}
