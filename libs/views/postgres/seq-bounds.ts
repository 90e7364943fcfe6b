/**
 * After a failover, a worker must know whether an epoch has a row of a lost op. `view_seq_bounds` answers that without
 * a scan: for each block of about a million seqs, it has the lowest and the highest one that was ever written. With one
 * bound for the whole epoch, the first row of the new timeline would hide the end of the old one.
 *
 * Triggers keep the bounds, so they include what workers of an earlier release write. An index on `seq` would too, but
 * it would grow with the documents, and every update of a total would have to write to all indexes.
 */
import { type PostgresConnection, changeIfPossible } from '@tidemark/driver/postgres';
import type { SeqRange } from '../port.ts';
import { SCHEMA } from './schema.ts';

const BLOCK_BITS = 20;
const BACKFILL_ROWS_MAX = 5000;
/** Autovacuum gives way to a lock only after `deadlock_timeout`, which is one second by default. */
const LOCK_MS_MAX = 3000;
const KEY = 'stream, epoch, kind, id, field, member';

const widenBounds = (rows: string): string => `
  INSERT INTO view_seq_bounds AS bounds
  SELECT stream, epoch, seq >> ${BLOCK_BITS}, min(seq), max(seq) FROM ${rows} GROUP BY 1, 2, 3 ORDER BY 1, 2, 3
  ON CONFLICT (stream, epoch, block) DO UPDATE
  SET low = least(bounds.low, excluded.low), high = greatest(bounds.high, excluded.high)
  WHERE excluded.low < bounds.low OR excluded.high > bounds.high`;

const createTrigger = (event: 'insert' | 'update'): string => `
  DROP TRIGGER IF EXISTS view_seq_bounds_${event} ON view_cells;
  CREATE TRIGGER view_seq_bounds_${event} AFTER ${event} ON view_cells REFERENCING NEW TABLE AS written
  FOR EACH STATEMENT EXECUTE FUNCTION view_widen_seq_bounds()`;

/**
 * `view_seq_backfill` has the key of the first cell that the bounds may lack, or no row if they are complete. The
 * function runs as its owner, so a role that could write cells before needs no new permission to continue.
 */
const CREATE = `
  SET LOCAL lock_timeout = ${LOCK_MS_MAX};
  LOCK TABLE view_cells IN SHARE ROW EXCLUSIVE MODE;
  CREATE TABLE IF NOT EXISTS view_seq_bounds (
    stream text COLLATE "C" NOT NULL,
    epoch  bigint NOT NULL,
    block  bigint NOT NULL,
    low    bigint NOT NULL,
    high   bigint NOT NULL,
    PRIMARY KEY (stream, epoch, block));
  CREATE TABLE IF NOT EXISTS view_seq_backfill AS SELECT ${KEY} FROM view_cells WITH NO DATA;
  ALTER TABLE view_seq_backfill REPLICA IDENTITY FULL;
  DELETE FROM view_seq_backfill;
  INSERT INTO view_seq_backfill SELECT ${KEY} FROM view_cells ORDER BY ${KEY} LIMIT 1;
  CREATE OR REPLACE FUNCTION view_widen_seq_bounds() RETURNS trigger
  LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  BEGIN
    IF EXISTS (SELECT FROM written) THEN
      PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA) || ', pg_temp', true);
      ${widenBounds('written')};
    END IF;
    RETURN NULL;
  END $$;
  REVOKE ALL ON FUNCTION view_widen_seq_bounds() FROM PUBLIC;
  ${createTrigger('insert')};
  ${createTrigger('update')}`;

const IS_KEPT = `
  SELECT FROM pg_trigger
  WHERE tgrelid = 'view_cells'::regclass AND starts_with(tgname, 'view_seq_bounds_') AND tgenabled <> 'D'
  HAVING count(*) = 2`;

const IS_USABLE = `${IS_KEPT}
  AND has_table_privilege(to_regclass('view_seq_bounds'), 'SELECT')
  AND has_table_privilege(to_regclass('view_seq_backfill'), 'SELECT')`;

const GRANT = 'grant this role SELECT, INSERT, UPDATE and DELETE on view_seq_bounds and view_seq_backfill';

/** Creates the tables and triggers if they are missing, or warns. Earlier releases need not know of them. */
export async function keepSeqBounds(connection: PostgresConnection, warn: (message: string) => void): Promise<void> {
  const fix = await changeIfPossible(connection, SCHEMA.lockClass, IS_KEPT, CREATE, 'the fold-worker');
  if (await isUsable(connection)) return;
  warn(`view_cells has no usable bounds of its seqs, so a failover pauses each stream for a scan: ${fix ?? GRANT}`);
}

const MAY_HAVE_ROWS = `
  SELECT FROM view_seq_backfill WHERE (stream, epoch) <= ($1, $2)
  UNION ALL
  SELECT FROM unnest($3::bigint[], $4::bigint[]) AS asked (low, high), LATERAL (
    SELECT FROM view_seq_bounds AS bounds
    WHERE stream = $1 AND epoch = $2 AND block BETWEEN asked.low >> ${BLOCK_BITS} AND asked.high >> ${BLOCK_BITS}
      AND bounds.high >= asked.low AND bounds.low <= asked.high
    LIMIT 1) AS overlapping`;

/** True if the epoch certainly has no row with such a seq. False proves nothing, because bounds outlive their rows. */
export async function rulesOut(
  connection: PostgresConnection,
  stream: string,
  epoch: number,
  seqs: readonly SeqRange[],
): Promise<boolean> {
  if (!(await isUsable(connection))) return false;
  const values = [stream, epoch, seqs.map(({ from }) => from), seqs.map(({ to }) => to)];
  return (await connection.read({ text: MAY_HAVE_ROWS, values })).length === 0;
}

/** A page begins with the last row of the page before. Of two workers at once, the second finds no row to delete. */
const BACKFILL = `
  WITH start AS (DELETE FROM view_seq_backfill RETURNING ${KEY}
  ), page AS (
    SELECT cells.* FROM start, LATERAL (
      SELECT ${KEY}, seq FROM view_cells
      WHERE (${KEY}) >= (start.stream, start.epoch, start.kind, start.id, start.field, start.member)
      ORDER BY ${KEY} LIMIT ${BACKFILL_ROWS_MAX}) AS cells
  ), widened AS (${widenBounds('page')})
  INSERT INTO view_seq_backfill SELECT ${KEY} FROM page ORDER BY ${KEY} OFFSET ${BACKFILL_ROWS_MAX - 1}`;

export async function backfillSeqBounds(connection: PostgresConnection): Promise<boolean> {
  if (!(await isUsable(connection))) return false;
  const pending = await connection.read({ text: 'SELECT FROM view_seq_backfill', values: [] });
  if (pending.length === 0) return false;
  await connection.write([{ text: BACKFILL, values: [] }], { plan: 'by_index' });
  return true;
}

async function isUsable(connection: PostgresConnection): Promise<boolean> {
  return (await connection.read({ text: IS_USABLE, values: [] })).length > 0;
}
