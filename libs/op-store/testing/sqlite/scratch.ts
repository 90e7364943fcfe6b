import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Handle } from '@tidemark/driver/sqlite';
import { ManualTime } from '@tidemark/kernel/testing';
import type { Op } from '@tidemark/wire';
import Database from 'better-sqlite3';
import { cellsOf, OP_COLUMN_NAMES, OP_COLUMNS } from '../../op-columns.ts';
import type { SharedStore } from '../processes.ts';
import type { Append, CommandBatch, CommandOutcome, Writer, WriterSettings } from '../../sqlite/commands.ts';
import { SqliteConnection } from '../../sqlite/connection.ts';
import { connectSqlite, type SqliteStores, storesOn } from '../../sqlite/index.ts';
import { LogWriter, openToWrite } from '../../sqlite/log-writer.ts';
import { fittedTo } from '../../sqlite/raised-format.ts';

/** A file in a folder of its own for one test, with everything that was opened on it. */
export class Scratch {
  readonly folder = mkdtempSync(path.join(tmpdir(), 'tidemark-ops-'));
  readonly file = path.join(this.folder, 'ops.sqlite');
  readonly time = new ManualTime();
  readonly #opened: SqliteStores[] = [];

  /** Writes on this thread: the same code as in the writer's, without the time that a thread takes to start. */
  async open(busyTimeoutMs = 5000): Promise<SqliteStores> {
    return this.#keep(storesOn(await this.connect(busyTimeoutMs), this.time));
  }

  async openWithThread(busyTimeoutMs = 5000): Promise<SqliteStores> {
    const { file, time } = this;
    return this.#keep(await connectSqlite({ file, clock: time, sleeper: time, busyTimeoutMs }));
  }

  connect(busyTimeoutMs = 0, open?: () => Handle): Promise<SqliteConnection> {
    const { file, time } = this;
    const writer = new InlineWriter({ file, busyTimeoutMs }, open);
    return SqliteConnection.open({ file, clock: time, sleeper: time, busyTimeoutMs }, writer);
  }

  /** Puts an op at a seq past the adapter. */
  async plant(stream: string, seq: bigint, op: Op): Promise<void> {
    await (await this.open()).close();
    const other = new Database(this.file);
    const places = ', ?'.repeat(OP_COLUMNS.length);
    const sql = `INSERT INTO stream_ops (stream_id, seq, ${OP_COLUMN_NAMES}) VALUES (?, ?${places})`;
    fittedTo(other)
      .prepare(sql)
      .run(stream, seq, ...cellsOf([op]));
    other.close();
  }

  /** For other processes. */
  shared(): SharedStore {
    return {
      script: `
        import { connectSqlite } from '${pathToFileURL(path.join(__dirname, '../../sqlite/index.ts')).href}';
        const stores = await connectSqlite({ file: place, clock, sleeper });`,
      place: this.file,
      open: () => this.open(),
    };
  }

  async close(): Promise<void> {
    for (const stores of this.#opened) await stores.close();
  }

  async remove(): Promise<void> {
    await this.close();
    rmSync(this.folder, { recursive: true });
  }

  #keep(stores: SqliteStores): SqliteStores {
    this.#opened.push(stores);
    return stores;
  }
}

/** An append as the writer's thread is sent it. */
export function anAppend(stream: string, ...ops: readonly Op[]): Append {
  return { kind: 'append', stream, cells: cellsOf(ops) };
}

/** What the writer's thread answers to an append of new ops. */
export function stored(...seqs: readonly bigint[]): CommandOutcome {
  return { kind: 'done', answer: { seqs, existing: [] } };
}

export class InlineWriter implements Writer {
  readonly failed = new Promise<never>(() => {});
  readonly #writer: LogWriter;

  constructor(settings: WriterSettings, open = () => openToWrite(settings.file)) {
    this.#writer = new LogWriter(settings, open);
  }

  async write({ commands, first }: CommandBatch) {
    return this.#writer.write(commands, first);
  }

  async close() {
    this.#writer.close();
  }
}
