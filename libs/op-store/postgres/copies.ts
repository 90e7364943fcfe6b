/**
 * How a log in Postgres recognises that it is a copy: log_lifetime has the ids of the server on which its timeline
 * began.
 */
import { changeIfPossible, type PostgresConnection, stateOf } from '@tidemark/driver/postgres';
import { Fault } from '@tidemark/kernel';
import { type CopyMark, type Sql, sql } from '../sql-lifetime.ts';
import { LOG_SCHEMA, SCHEMA } from './schema.ts';

const CLUSTER = '(pg_control_system()).system_identifier';
const WAL_TIMELINE = 'left(pg_walfile_name(pg_current_wal_lsn()), 8)';
const DATABASE = '(SELECT oid FROM pg_database WHERE datname = current_database())';

/** Stands in a store id for what the server does not tell. */
const UNTOLD = '-';

/** The SQLSTATEs by which a provider refuses a function. Aurora does so for those of the write-ahead log. */
const REFUSALS = ['55000', '0A000', '42501', '42883'];

/**
 * On Neon the timeline of Postgres never changes. It has a column of its own, since older builds compare all of
 * store_id.
 */
const BRANCH = `coalesce(current_setting('neon.timeline_id', true), '')`;

export const IS_NEON = `${BRANCH} <> ''`;
export const IS_AURORA = `to_regproc('aurora_version') IS NOT NULL`;

const NEEDS_LIFETIME = 'TM001';

const told = (variable: string, expression: string): string => `
  BEGIN ${variable} := ${expression};
  EXCEPTION WHEN ${REFUSALS.map((state) => `SQLSTATE '${state}'`).join(' OR ')} THEN ${variable} := '${UNTOLD}'; END;`;

/**
 * Expressions on log_lifetime. A standby is not a copy yet. `prefix` is the schema of the function with its dot, or
 * empty.
 */
const storeIdIn = (prefix: string): string => `${prefix}log_store_id(log_lifetime.tableoid)`;
const isCopyIn = (prefix: string): string =>
  `CASE WHEN pg_is_in_recovery() THEN false ELSE store_id <> ${storeIdIn(prefix)} OR branch_id <> ${BRANCH} END`;

/**
 * log_store_id differs in another cluster, after a promotion or a recovery to a point in time, in a copied database and
 * in a restored dump. Where the server tells everything, it is the id that older builds compute, so they can run beside
 * this one.
 *
 * The usual statements of an append do not know the tables of lifetime.ts, which may be missing. check_lifetime refuses
 * the rare append that has to know them, whichever program sends it. Its plan is kept, and must not be one for empty
 * tables.
 */
export const RECOGNITION = (schema: string): string => `
  ALTER TABLE ${schema}.log_lifetime ADD COLUMN IF NOT EXISTS branch_id text NOT NULL DEFAULT '';
  UPDATE log_lifetime SET branch_id = ${BRANCH};
  CREATE OR REPLACE FUNCTION ${schema}.log_store_id(own_table oid) RETURNS text LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp AS $$
  DECLARE
    cluster_id text;
    timeline text;
  BEGIN
    ${told('cluster_id', CLUSTER)}
    ${told('timeline', WAL_TIMELINE)}
    RETURN concat_ws(' ', cluster_id, timeline, ${DATABASE}, own_table);
  END $$;
  GRANT EXECUTE ON FUNCTION ${schema}.log_store_id TO PUBLIC;
  UPDATE log_lifetime SET store_id = ${storeIdIn(`${schema}.`)} WHERE store_id = '';
  CREATE OR REPLACE FUNCTION ${schema}.check_lifetime() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
  DECLARE
    lowest bigint := (SELECT min(seq) FROM appended);
  BEGIN
    IF lowest IS NULL THEN RETURN NULL; END IF;
    IF EXISTS (SELECT FROM ${schema}.log_lifetime WHERE only_row = 1 AND (lowest <= base OR ${isCopyIn(`${schema}.`)}))
      OR EXISTS (SELECT FROM appended WHERE (
        SELECT true FROM ${schema}.cut_ops WHERE op_id = appended.op_id
          AND stream = (SELECT number FROM ${schema}.stream_lifetimes WHERE stream_id = appended.stream_id)))
    THEN
      RAISE 'this append repeats a cut op or follows a restore' USING ERRCODE = '${NEEDS_LIFETIME}',
        HINT = 'A current Tidemark relay handles this by itself.';
    END IF;
    RETURN NULL;
  END $$`;

/** The trigger refused the append, and nothing of it is stored. */
export function needsLifetime(thrown: unknown): boolean {
  return stateOf(thrown) === NEEDS_LIFETIME;
}

/** Returns a row unless the tables are as an older build made them. */
const IS_CURRENT = `
  SELECT FROM pg_attribute WHERE attrelid = 'log_lifetime'::regclass AND attname = 'branch_id'
    AND to_regprocedure('log_store_id(oid)') IS NOT NULL`;

/**
 * Brings the tables of an older build up to date, if this role may. What is missed otherwise is said by the functions
 * below.
 */
export async function updateRecognition(connection: PostgresConnection): Promise<void> {
  const [row] = await connection.read<[string]>({ text: LOG_SCHEMA, values: [] });
  await changeIfPossible(connection, SCHEMA.lockClass, IS_CURRENT, RECOGNITION(row![0]), 'a relay');
}

const expression = (text: string): Sql => ({ text, values: [] });

const MARK: CopyMark = {
  isCopy: expression(isCopyIn('')),
  noteOriginal: expression(`store_id = ${storeIdIn('')}, branch_id = ${BRANCH}`),
};

const OLDER_STORE_ID = expression(`CASE WHEN pg_is_in_recovery() THEN store_id
  ELSE concat_ws(' ', ${CLUSTER}, ${WAL_TIMELINE}, ${DATABASE}, log_lifetime.tableoid) END`);

const OLDER_MARK: CopyMark = {
  isCopy: sql`store_id <> ${OLDER_STORE_ID}`,
  noteOriginal: sql`store_id = ${OLDER_STORE_ID}`,
};

const AS_OWNER = 'start a relay once as the owner of its tables, while nothing locks them';

/**
 * This is checked each time, because a restore may bring older tables back. Throws `misconfigured` if those do not work
 * on this server.
 */
export async function copyMark(connection: PostgresConnection): Promise<CopyMark> {
  if (await isCurrent(connection)) return MARK;
  try {
    await connection.read({ text: `SELECT ${OLDER_STORE_ID.text} FROM log_lifetime`, values: [] });
    return OLDER_MARK;
  } catch (cause) {
    if (!REFUSALS.includes(stateOf(cause))) throw cause;
    const why = `refuses a function that the log of an earlier release needs: ${AS_OWNER}`;
    throw new Fault('misconfigured', `${connection.where} ${why}`, { cause });
  }
}

const SERVER = `SELECT '${UNTOLD}' = ANY (string_to_array(store_id, ' ')) OR ${IS_AURORA}, ${IS_NEON} FROM log_lifetime`;

const AFTER_EACH = 'after each, start the relays with a new value of RELAY_RESTORED, or seqs will be reused';

/** Like TransactionalLifetimeStore.unrecognised. */
export async function unrecognised(connection: PostgresConnection): Promise<string | null> {
  const [row] = await connection.read<[hidesTimeline: boolean, isNeon: boolean]>({ text: SERVER, values: [] });
  const [hidesTimeline, isNeon] = row!;
  if (hidesTimeline)
    return `this Postgres, like Aurora, does not expose its history, so a restore from a snapshot or to a point in time, and a failover that loses writes, are not recognised: ${AFTER_EACH}`;
  if (!isNeon) return null;
  return (await isCurrent(connection))
    ? `on Neon a restore or reset of the branch is recognised only if it changes neon.timeline_id, which is not proven: ${AFTER_EACH}`
    : `on Neon a restore or reset of the branch is not recognised: ${AFTER_EACH}; also ${AS_OWNER}`;
}

async function isCurrent(connection: PostgresConnection): Promise<boolean> {
  return (await connection.read({ text: IS_CURRENT, values: [] })).length === 1;
}
