import { type Clock, compareUtf8, highest } from '@tidemark/kernel';
import {
  decodeState,
  encodeState,
  type LifetimeStore,
  type LogLifetime,
  type Segment,
  type StreamLifetime,
} from './lifetime.ts';
import { type ColumnValue, cellsOf } from './op-columns.ts';
import type { OpStore, SequencedOp } from './port.ts';
import { toErasedAt } from './sql-erasures.ts';
import { numberOf, opsBetween, type Sql, sql, type SqlDatabase } from './sql-lifetime.ts';
import {
  type KeptId,
  type LogFiller,
  type LogTransfer,
  type MoveMark,
  type MoveState,
  overtaken,
  type PrefixClaim,
} from './transfer.ts';

/**
 * These tables, if they exist, get triggers which refuse writes, so that builds which know no moves are refused too.
 */
export const FENCED_TABLES = [
  'stream_ops',
  'stream_erasures',
  'prefix_claims',
  'log_lifetime',
  'stream_lifetimes',
  'cut_ops',
];

/** Where SQLite and Postgres differ in a move. */
export interface SqlMoves {
  /** Returns a row if log_move exists. */
  readonly hasTable: Sql;
  /** Creates log_move with one row of version 0. Idempotent. */
  createTable(): Promise<void>;
  /** Creates or drops the triggers, as the state requires. They refuse only while log_move has such a state. */
  fence(state: MoveState): Promise<void>;
  /** The statements of a transaction that passes the triggers, and fails unless log_move has this version. */
  passing(version: bigint, statements: readonly Sql[]): Sql[];
  /** Inserts the rows whose key is free. `into` is a table with its columns. */
  insert(into: string, rows: readonly (readonly ColumnValue[])[]): Sql[];
  /** Like OP_COLUMN_NAMES, with the current names of the columns. */
  opColumns(): Promise<string>;
  /** A condition and an order by the bytes of a text column, in the form that the index of the table serves. */
  above(table: string, column: string, after: string | null): Sql;
  /** Throws if the store cannot hold the stream's id, or one of the texts by their names. */
  assertStorable(stream: string, texts?: Readonly<Record<string, string>>): void;
}

export interface SqlTransferOptions {
  readonly database: SqlDatabase;
  readonly moves: SqlMoves;
  readonly opStore: Pick<OpStore, 'streams' | 'floor'>;
  readonly lifetime: LifetimeStore;
  readonly clock: Clock;
}

const PAGE_ROWS = 1000;

export const rawSql = (text: string): Sql => ({ text, values: [] });

export class SqlTransfer implements LogTransfer {
  readonly #options: SqlTransferOptions;

  constructor(options: SqlTransferOptions) {
    this.#options = options;
  }

  async mark(): Promise<MoveMark | null> {
    const { database, moves } = this.#options;
    if ((await database.read(moves.hasTable)).length === 0) return null;
    const [row] = await database.read(sql`SELECT version, state, details FROM log_move WHERE version > 0`);
    return row ? ({ ...decodeState(row[2] as string), version: row[0], state: row[1] } as MoveMark) : null;
  }

  async saveMark({ version, state, ...details }: MoveMark): Promise<boolean> {
    const { database, moves } = this.#options;
    await moves.createTable();
    const isSaved = await database.write(null, [
      sql`
        UPDATE log_move SET version = version + 1, state = ${state}, details = ${encodeState(details)}
        WHERE version = ${version} RETURNING 1`,
    ]);
    if (isSaved) await moves.fence(state);
    return isSaved;
  }

  /** The triggers were created under a lock that waits for all writes. */
  async drain(): Promise<void> {}

  /** The first ids of all lists together are the next page. */
  async *streams(): AsyncGenerator<string[]> {
    const { database, moves, opStore, lifetime } = this.#options;
    const tables = ['stream_erasures', 'prefix_claims', ...((await lifetime.log()) ? ['stream_lifetimes'] : [])];
    for (let after: string | null = null; ;) {
      const found: Set<string> = new Set((await opStore.streams(after, PAGE_ROWS)).map(({ stream }) => stream));
      for (const table of tables) {
        const rest = moves.above(table, 'stream_id', after);
        const rows = await database.read(
          sql`SELECT DISTINCT stream_id FROM ${rawSql(table)} WHERE ${rest} LIMIT ${PAGE_ROWS}`,
        );
        for (const [stream] of rows) found.add(stream as string);
      }
      const page: string[] = [...found].sort(compareUtf8).slice(0, PAGE_ROWS);
      if (page.length === 0) return;
      yield page;
      after = page.at(-1)!;
    }
  }

  erasedThrough(stream: string): Promise<bigint> {
    return this.#options.opStore.floor(stream);
  }

  async *keptIds(stream: string, after: bigint, through: bigint): AsyncGenerator<KeptId[]> {
    if (through <= after) return;
    for await (const rows of this.#pages<bigint>('cut_ops', 'op_id', 'seq', sql`stream = ${numberOf(stream)}`))
      yield rows.filter(([, seq]) => seq > after && seq <= through).map(([opId, seq]) => ({ opId, seq }));
    for await (const ids of this.#options.database.packs?.ids(stream) ?? [])
      yield ids.filter(({ seq }) => seq > after && seq <= through);
  }

  async *prefixes(stream: string): AsyncGenerator<PrefixClaim[]> {
    for await (const rows of this.#pages<string>('prefix_claims', 'prefix', 'replica_uuid', sql`stream_id = ${stream}`))
      yield rows.map(([prefix, replicaUuid]) => ({ prefix, replicaUuid }));
  }

  filler(mark: MoveMark): LogFiller {
    return new SqlFiller(this.#options, this, mark);
  }

  async *#pages<Value>(table: string, key: string, value: string, where: Sql): AsyncGenerator<[string, Value][]> {
    const { database, moves } = this.#options;
    const select = rawSql(`SELECT ${key}, ${value} FROM ${table}`);
    for (let after: string | null = null; ;) {
      const page: Sql = sql`${select} WHERE ${where} AND ${moves.above(table, key, after)} LIMIT ${PAGE_ROWS}`;
      const rows = (await database.read(page)) as [string, Value][];
      yield rows;
      if (rows.length < PAGE_ROWS) return;
      after = rows.at(-1)![0];
    }
  }
}

class SqlFiller implements LogFiller {
  readonly #options: SqlTransferOptions;
  readonly #transfer: LogTransfer;
  readonly #mark: MoveMark;

  constructor(options: SqlTransferOptions, transfer: LogTransfer, mark: MoveMark) {
    this.#options = options;
    this.#transfer = transfer;
    this.#mark = mark;
  }

  assertHolds(stream: string): void {
    this.#options.moves.assertStorable(stream);
  }

  async putOps(stream: string, ops: readonly SequencedOp[]): Promise<void> {
    const { moves } = this.#options;
    const rows = ops.map(({ seq, op }) => [stream, seq, ...cellsOf([op])]);
    await this.#write(moves.insert(`stream_ops (stream_id, seq, ${await moves.opColumns()})`, rows));
  }

  async removeOps(stream: string, through: bigint): Promise<void> {
    const { database } = this.#options;
    for (let after = 0n; ;) {
      const part = sql`
        SELECT seq FROM stream_ops WHERE stream_id = ${stream} AND seq > ${after} AND seq <= ${through}
        ORDER BY seq LIMIT ${PAGE_ROWS}`;
      const last = (await database.read(part)).at(-1)?.[0] as bigint | undefined;
      if (last === undefined) return;
      await this.#write([sql`DELETE FROM ${opsBetween(database, stream, after, last)}`]);
      after = last;
    }
  }

  async putIds(stream: string, ids: readonly KeptId[]): Promise<void> {
    const { database, moves } = this.#options;
    for (const { opId, seq } of ids) moves.assertStorable(stream, { [`the id of the cut op ${seq}`]: opId });
    await this.#write([withNumber(stream)]);
    const [row] = await database.read(sql`SELECT ${numberOf(stream)}`);
    const rows = ids.map(({ opId, seq }) => [row![0] as bigint, opId, seq]);
    await this.#write(moves.insert('cut_ops (stream, op_id, seq)', rows));
  }

  async removeIds(stream: string, through: bigint): Promise<void> {
    const { database, lifetime } = this.#options;
    if ((await lifetime.log()) === null) return;
    for await (const ids of this.#transfer.keptIds(stream, 0n, through)) {
      if (ids.length === 0) continue;
      const given = sql`SELECT value FROM ${database.jsonElements}(${JSON.stringify(ids.map(({ opId }) => opId))})`;
      await this.#write([sql`DELETE FROM cut_ops WHERE stream = ${numberOf(stream)} AND op_id IN (${given})`]);
    }
  }

  async putPrefixes(stream: string, claims: readonly PrefixClaim[]): Promise<void> {
    const { moves } = this.#options;
    for (const { prefix, replicaUuid } of claims) moves.assertStorable(stream, { prefix, replica_uuid: replicaUuid });
    const rows = claims.map(({ prefix, replicaUuid }) => [stream, prefix, replicaUuid]);
    await this.#write(moves.insert('prefix_claims (stream_id, prefix, replica_uuid)', rows));
  }

  putSegment(stream: string, segment: Segment): Promise<void> {
    const { after, last } = segment;
    return this.#write([
      withNumber(stream),
      sql`DELETE FROM stream_segments WHERE stream = ${numberOf(stream)} AND last > ${after} AND last <= ${last}`,
      sql`INSERT INTO stream_segments (stream, last, segment) VALUES (${numberOf(stream)}, ${last}, ${encodeState(segment)})`,
    ]);
  }

  putStream(stream: string, _head: bigint, lifetime: StreamLifetime, endsViews: boolean): Promise<void> {
    const { version, erasedThrough, ...state } = lifetime;
    const statements: Sql[] = [];
    if (erasedThrough > 0n) {
      const erasedAt = toErasedAt(this.#options.clock.now(), endsViews);
      statements.push(sql`
        INSERT INTO stream_erasures (stream_id, head, erased_at) VALUES (${stream}, ${erasedThrough}, ${erasedAt})
        ON CONFLICT (stream_id) DO UPDATE SET head = excluded.head, erased_at = excluded.erased_at`);
    }
    if (version > 0n) {
      const segments = sql`stream_segments WHERE stream = ${numberOf(stream)}`;
      statements.push(
        withNumber(stream),
        sql`DELETE FROM ${segments} AND last > ${state.listed}`,
        sql`DELETE FROM ${segments} AND last <= ${highest(erasedThrough, state.ruleDeletedThrough)}`,
        sql`
          UPDATE stream_lifetimes SET version = ${version}, purged = ${state.cleanedUpThrough}, state = ${encodeState(state)}
          WHERE stream_id = ${stream}`,
      );
    }
    return this.#write(statements);
  }

  async putLog({ version: _version, ...state }: LogLifetime, isCut: boolean): Promise<void> {
    const { database, lifetime } = this.#options;
    if ((await lifetime.log()) === null) await lifetime.enable();
    const { noteOriginal } = await database.copyMark();
    const base = state.bases.at(-1) ?? 0n;
    await this.#write([
      sql`UPDATE log_lifetime SET version = version + 1, state = ${encodeState(state)}, base = ${base}, ${noteOriginal}`,
      ...(isCut || base > 0n ? [database.raiseFormat] : []),
    ]);
  }

  async #write(statements: readonly Sql[]): Promise<void> {
    if (statements.length === 0) return;
    const { database, moves } = this.#options;
    try {
      await database.write(null, moves.passing(this.#mark.version, statements));
    } catch (thrown) {
      const stored = await this.#transfer.mark().catch(() => this.#mark);
      throw stored?.version === this.#mark.version ? thrown : overtaken(thrown);
    }
  }
}

const withNumber = (stream: string): Sql =>
  sql`INSERT INTO stream_lifetimes (stream_id) VALUES (${stream}) ON CONFLICT DO NOTHING`;
