import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { Handle } from './open.ts';

/** A transaction with so many rows belongs to a backlog. A push has fewer. */
const BULK_ROWS_MIN = 1024;
/**
 * This is about 64 MiB of log. Random keys change the same pages of an index again and again, and these are then moved
 * once.
 */
const BULK_ROWS_PER_CHECKPOINT = 16_000;
/** 128 MiB. A COMMIT of a backlog makes the checkpoint itself only if those of BulkCheckpoints fail. */
const BULK_PAGES = 32_000;
/** This many small transactions in a row end a backlog, and what it left in the log is moved behind them. */
const BULK_ENDS = 4;
/** COMMITs leave the checkpoint to that thread for this many small transactions. */
const BULK_LASTS = 16;
/** The write-ahead log shrinks to this after it has grown: what a backlog writes between two checkpoints. */
const LOG_BYTES_KEPT = 96 * 1024 * 1024;

/** Sets the size of the write-ahead log from which a COMMIT of this connection moves it to the main file. */
export class Checkpoints {
  readonly #handle: Handle;
  readonly #usualPages: number;
  #pages: number | undefined;
  #bulkLeft = 0;

  constructor(handle: Handle, usualPages: number) {
    this.#handle = handle;
    this.#usualPages = usualPages;
    handle.pragma(`journal_size_limit = ${LOG_BYTES_KEPT}`);
  }

  /** Call this before a transaction that writes `rows` rows. */
  before(rows: number): void {
    this.#bulkLeft = rows >= BULK_ROWS_MIN ? BULK_LASTS + 1 : Math.max(0, this.#bulkLeft - 1);
    this.at(this.#bulkLeft > 0 ? BULK_PAGES : this.#usualPages);
  }

  at(pages: number): void {
    if (pages !== this.#pages) this.#handle.pragma(`wal_autocheckpoint = ${pages}`);
    this.#pages = pages;
  }
}

/**
 * Makes the checkpoints of a backlog in a thread of their own. One takes as long as several large transactions, and a
 * COMMIT that made it would keep a single op waiting. Only the large writes wait for it, so that the log can start
 * anew.
 */
export class BulkCheckpoints {
  readonly #file: string;
  /** It is kept, because starting a thread takes more processor time than a checkpoint. */
  #thread: Worker | undefined;
  #rows = 0;
  #smallInRow = 0;
  #running: Promise<void> | null = null;

  constructor(file: string) {
    this.#file = file;
  }

  /** Await this after a transaction that wrote `rows` rows. A small one never waits. */
  async after(rows: number): Promise<void> {
    const isBulk = rows >= BULK_ROWS_MIN;
    if (isBulk) this.#rows += rows;
    this.#smallInRow = isBulk ? 0 : this.#smallInRow + 1;
    const isDue = this.#rows >= BULK_ROWS_PER_CHECKPOINT / (this.#smallInRow < BULK_ENDS ? 1 : 4);
    // A checkpoint that fails loses nothing: the pages stay in the log, as when SQLite's own fails.
    if (isDue)
      this.#running ??= this.#run()
        .catch(() => (this.#thread = undefined))
        .finally(() => (this.#running = null));
    if (isBulk) await this.#running;
  }

  /** Resolves when no checkpoint runs, and ends the thread. A later checkpoint starts another. */
  async ended(): Promise<void> {
    while (this.#running !== null) await this.#running;
    void this.#thread?.terminate();
    this.#thread = undefined;
  }

  /** Rejects if the thread cannot start, or has ended with an error. */
  async #run(): Promise<void> {
    this.#rows = 0;
    const options = { name: 'checkpoint', workerData: this.#file, execArgv: [] };
    const thread = (this.#thread ??= new Worker(new URL('./checkpoint-thread.ts', import.meta.url), options));
    thread.ref();
    thread.postMessage(null);
    await once(thread, 'message');
    thread.unref();
  }
}
