import type { Clock } from '@tidemark/kernel';
import type { LifetimeStore } from '../lifetime.ts';
import { OP_COLUMN_NAMES } from '../op-columns.ts';
import type { OpStore } from '../port.ts';
import { type Sql, sql } from '../sql-lifetime.ts';
import { FENCED_TABLES, rawSql, type SqlMoves, SqlTransfer } from '../sql-transfer.ts';
import { FILLING, type LogTransfer, refusesWrites, SEALED } from '../transfer.ts';
import type { SqliteConnection } from './connection.ts';
import { sqliteDatabase } from './lifetime.ts';

/** `is_passing` is 1 only within a transaction of the move, which no other connection sees. */
const TABLE = [
  sql`
    CREATE TABLE IF NOT EXISTS log_move (
      only_row   integer PRIMARY KEY CHECK (only_row = 1),
      version    integer NOT NULL,
      state      text    NOT NULL,
      details    text    NOT NULL,
      is_passing integer NOT NULL)`,
  sql`INSERT OR IGNORE INTO log_move VALUES (1, 0, '', '{}', 0)`,
];

const ACTIONS = ['insert', 'update', 'delete'];

const createTrigger = (table: string, action: string): string => `
  CREATE TRIGGER IF NOT EXISTS fence_${action}_${table} BEFORE ${action} ON ${table} BEGIN
    SELECT RAISE(ABORT, '${SEALED}') FROM log_move WHERE state = 'sealed';
    SELECT RAISE(ABORT, '${FILLING}') FROM log_move WHERE state = 'filling' AND NOT is_passing;
  END`;

const dropTrigger = (table: string, action: string): string => `DROP TRIGGER IF EXISTS fence_${action}_${table}`;

export function sqliteTransfer(
  connection: SqliteConnection,
  { opStore, lifetime }: { readonly opStore: OpStore; readonly lifetime: LifetimeStore },
  clock: Clock,
): LogTransfer {
  const database = sqliteDatabase(connection);
  const moves: SqlMoves = {
    hasTable: sql`SELECT 1 FROM sqlite_schema WHERE name = 'log_move'`,
    createTable: async () => void (await database.write(null, TABLE)),
    async fence(state) {
      const existing = (await database.read(sql`SELECT name FROM sqlite_schema WHERE type = 'table'`)).flat();
      const change = refusesWrites(state) ? createTrigger : dropTrigger;
      // stream_ops may have another name, and every change of packed ids changes packed_levels.
      const tables = [...FENCED_TABLES, 'packed_levels'].filter(
        (table) => table === 'stream_ops' || existing.includes(table),
      );
      await database.write(
        null,
        tables.flatMap((table) => ACTIONS.map((action) => rawSql(change(table, action)))),
      );
    },
    // With another version the column would become NULL, which it refuses.
    passing: (version, statements) => [
      sql`UPDATE log_move SET is_passing = CASE WHEN version = ${version} THEN 1 END`,
      ...statements,
      sql`UPDATE log_move SET is_passing = 0`,
    ],
    insert(into, rows) {
      const text = `INSERT INTO ${into} VALUES (${rows[0]?.map(() => '?')}) ON CONFLICT DO NOTHING`;
      return rows.map((values): Sql => ({ text, values }));
    },
    opColumns: async () => OP_COLUMN_NAMES,
    above: (_table, column, after) =>
      sql`${after === null ? sql`true` : sql`${rawSql(column)} > ${after}`} ORDER BY ${rawSql(column)}`,
    assertStorable() {},
  };
  return new SqlTransfer({ database, moves, opStore, lifetime, clock });
}
