import { changeOnce, type PostgresConnection } from '@tidemark/driver/postgres';
import type { Clock } from '@tidemark/kernel';
import type { LifetimeStore } from '../lifetime.ts';
import { OP_COLUMN_NAMES } from '../op-columns.ts';
import type { OpStore } from '../port.ts';
import { sql } from '../sql-lifetime.ts';
import { FENCED_TABLES, rawSql, type SqlMoves, SqlTransfer } from '../sql-transfer.ts';
import { FILLING, type LogTransfer, refusesWrites, SEALED } from '../transfer.ts';
import { postgresDatabase } from './lifetime.ts';
import { LOG_SCHEMA, SCHEMA } from './schema.ts';
import { assertStorable } from './storable.ts';

/**
 * Every service reads the table at its start, whatever its role. Released builds answer the state 55000 with 503, and
 * log the text. Their readiness check is an INSERT of no rows, so it fails too.
 */
const TABLE = (schema: string): string => `
  CREATE TABLE ${schema}.log_move (
    only_row integer PRIMARY KEY CHECK (only_row = 1),
    version  bigint NOT NULL,
    state    text   NOT NULL,
    details  text   NOT NULL);
  INSERT INTO log_move VALUES (1, 0, '', '{}');
  GRANT SELECT ON log_move TO PUBLIC;
  CREATE OR REPLACE FUNCTION ${schema}.fence_log() RETURNS trigger LANGUAGE plpgsql
  SET search_path = pg_catalog, pg_temp AS $$
  DECLARE
    part text := (SELECT state FROM ${schema}.log_move);
  BEGIN
    IF part = 'sealed' THEN RAISE '${SEALED}' USING ERRCODE = '55000'; END IF;
    IF part = 'filling' AND current_setting('tidemark.passing', true) IS DISTINCT FROM '1' THEN
      RAISE '${FILLING}' USING ERRCODE = '55000';
    END IF;
    RETURN NULL;
  END $$`;

const HAS_TABLE = sql`
  SELECT 1 FROM pg_class
  WHERE relname = 'log_move' AND relnamespace = (SELECT relnamespace FROM pg_class WHERE oid = 'stream_ops'::regclass)`;

const hasTrigger = (table: string): string =>
  `EXISTS (SELECT FROM pg_trigger WHERE tgrelid = to_regclass('${table}') AND tgname = 'fence_log')`;

/**
 * The lock waits for the writes in progress, also if the trigger is left from an earlier move. A dump does not hold it
 * up.
 */
const createTrigger = (table: string): string => `
  DO $$ BEGIN
    IF to_regclass('${table}') IS NULL THEN RETURN; END IF;
    LOCK TABLE ${table} IN SHARE ROW EXCLUSIVE MODE;
    IF ${hasTrigger(table)} THEN RETURN; END IF;
    CREATE TRIGGER fence_log BEFORE INSERT OR UPDATE OR DELETE ON ${table} FOR EACH STATEMENT EXECUTE FUNCTION fence_log();
  END $$`;

/** A trigger that a dump keeps from being dropped refuses nothing any more, and costs a write one more read. */
const dropTrigger = (table: string): string => `
  DO $$ BEGIN
    SET LOCAL lock_timeout = '1s';
    IF ${hasTrigger(table)} THEN DROP TRIGGER fence_log ON ${table}; END IF;
  EXCEPTION WHEN lock_not_available THEN NULL;
  END $$`;

/**
 * Their keys are in the collation "C". The indexes of the others have text_pattern_ops, which has operators of its own.
 */
const COLLATED = ['stream_lifetimes', 'cut_ops'];

export function postgresTransfer(
  connection: PostgresConnection,
  { opStore, lifetime }: { readonly opStore: OpStore; readonly lifetime: LifetimeStore },
  clock: Clock,
): LogTransfer {
  const database = postgresDatabase(connection);
  const moves: SqlMoves = {
    hasTable: HAS_TABLE,
    createTable: () =>
      changeOnce(
        connection,
        SCHEMA.lockClass,
        async (client) => (await client.query(HAS_TABLE.text)).rowCount === 1,
        async (client) => client.query(TABLE((await client.query(LOG_SCHEMA)).rows[0].schema)),
      ),
    async fence(state) {
      const change = refusesWrites(state) ? createTrigger : dropTrigger;
      // The tables are changed one at a time, because a cut writes several and would deadlock with a transaction that
      // locks them all.
      for (const table of FENCED_TABLES) await database.write(null, [rawSql(change(table))]);
    },
    // With another version it divides by zero. The row's lock makes a change of the mark wait for this transaction.
    passing: (version, statements) => [
      sql`
        SELECT set_config('tidemark.passing', (1 / count(*))::text, true)
        FROM (SELECT FROM log_move WHERE version = ${version} FOR SHARE) mine`,
      ...statements,
    ],
    insert(into, rows) {
      const places = rows.map((row) => `(${row.map(() => '?')})`);
      const text = `INSERT INTO ${into} VALUES ${places} ON CONFLICT DO NOTHING`;
      return rows.length === 0 ? [] : [{ text, values: rows.flat() }];
    },
    opColumns: async () => OP_COLUMN_NAMES,
    above(table, column, after) {
      const [isAbove, ascending] = COLLATED.includes(table) ? ['>', ''] : ['~>~', 'USING ~<~'];
      const condition = after === null ? sql`true` : sql`${rawSql(`${column} ${isAbove}`)} ${after}`;
      return sql`${condition} ORDER BY ${rawSql(`${column} ${ascending}`)}`;
    },
    assertStorable,
  };
  return new SqlTransfer({ database, moves, opStore, lifetime, clock });
}
