import {
  changeIfPossible,
  NEW_DATABASE,
  type PostgresConnection,
  type PostgresSchema,
} from '@tidemark/driver/postgres';
import { Fault } from '@tidemark/kernel';
import type { MigrationInterface, QueryRunner } from 'typeorm';

/**
 * Keys are unique indexes in the order of bytes, not constraints. The default order of texts is the operating system's:
 * an upgrade may change it, and a unique index in the old order then misses rows. The columns themselves keep the
 * default collation, because earlier releases name it in their queries; equality, all they need, is the same in both.
 * Logical replication needs the replica identity.
 *
 * All tables but the last are those of other relays of this protocol.
 */
const TABLES: Readonly<Record<string, string>> = {
  stream_ops: `
    CREATE TABLE stream_ops (
      stream_id        text    NOT NULL,
      seq              bigint  NOT NULL,
      envelope_version integer NOT NULL,
      op_id            text    NOT NULL,
      lamport          bigint  NOT NULL,
      site             bigint  NOT NULL,
      domain           text    NOT NULL DEFAULT 'task',
      target_kind      text    NOT NULL,
      target_id        text    NOT NULL,
      field            text    NOT NULL,
      op_type          text    NOT NULL,
      value            text,
      author           text    NOT NULL,
      wall_clock       text    NOT NULL,
      extra            text    NOT NULL DEFAULT '{}');
    CREATE UNIQUE INDEX stream_ops_key ON stream_ops (stream_id text_pattern_ops, seq);
    CREATE UNIQUE INDEX stream_ops_op_id ON stream_ops (stream_id text_pattern_ops, op_id text_pattern_ops);
    ALTER TABLE stream_ops REPLICA IDENTITY USING INDEX stream_ops_key`,
  prefix_claims: `
    CREATE TABLE prefix_claims (
      stream_id    text NOT NULL,
      prefix       text NOT NULL,
      replica_uuid text NOT NULL);
    CREATE UNIQUE INDEX prefix_claims_key ON prefix_claims (stream_id text_pattern_ops, prefix text_pattern_ops);
    CREATE UNIQUE INDEX prefix_claims_replica ON prefix_claims (stream_id text_pattern_ops, replica_uuid text_pattern_ops);
    ALTER TABLE prefix_claims REPLICA IDENTITY USING INDEX prefix_claims_key`,
  machine_presence: `
    CREATE TABLE machine_presence (
      stream_id     text   NOT NULL,
      machine_id    text   NOT NULL,
      name          text   NOT NULL,
      last_seen     bigint NOT NULL,
      interval_secs bigint NOT NULL);
    CREATE UNIQUE INDEX machine_presence_key ON machine_presence (stream_id text_pattern_ops, machine_id text_pattern_ops);
    CREATE INDEX machine_presence_recency ON machine_presence (stream_id text_pattern_ops, last_seen);
    ALTER TABLE machine_presence REPLICA IDENTITY USING INDEX machine_presence_key`,
  // Records where the seqs of an erased stream continue.
  stream_erasures: `
    CREATE TABLE stream_erasures (
      stream_id text   NOT NULL,
      head      bigint NOT NULL,
      erased_at bigint NOT NULL);
    CREATE UNIQUE INDEX stream_erasures_key ON stream_erasures (stream_id text_pattern_ops);
    ALTER TABLE stream_erasures REPLICA IDENTITY USING INDEX stream_erasures_key`,
};

/**
 * stream_changes has a row for each stream that was appended to: the last transaction that did so (see changes.ts), in
 * the byte order of the ids. A row may be left of a stream without ops; only the ops themselves tell whether there are
 * any, and the head.
 *
 * A trigger keeps it, so that writers of other programs keep it too. It runs once per statement, with the rights of its
 * owner, under the stream's lock that the writer holds. It is created before the existing streams are listed, and
 * blocks writers until the migration ends.
 */
const CHANGES = (schema: string): string => `
  CREATE TABLE IF NOT EXISTS ${schema}.stream_changes (
    stream_id text COLLATE "C",
    changed_in xid8,
    PRIMARY KEY (stream_id, changed_in)
  );
  CREATE INDEX IF NOT EXISTS stream_changes_order ON ${schema}.stream_changes (changed_in, stream_id);
  ${NOTE_CHANGES(schema)};
  DROP TRIGGER IF EXISTS note_changed_streams ON ${schema}.stream_ops;
  CREATE TRIGGER note_changed_streams AFTER INSERT ON ${schema}.stream_ops
    REFERENCING NEW TABLE AS appended FOR EACH STATEMENT EXECUTE FUNCTION ${schema}.note_changed_streams();
  ALTER TABLE ${schema}.stream_ops ENABLE ALWAYS TRIGGER note_changed_streams;
  INSERT INTO ${schema}.stream_changes (stream_id, changed_in)
  WITH RECURSIVE listed (stream_id) AS (
    SELECT min(stream_id) FROM ${schema}.stream_ops
    UNION ALL
    SELECT (SELECT min(stream_id) FROM ${schema}.stream_ops WHERE stream_id > listed.stream_id)
    FROM listed WHERE listed.stream_id IS NOT NULL
  )
  SELECT stream_id, pg_current_xact_id() FROM listed WHERE stream_id IS NOT NULL
    AND NOT EXISTS (SELECT FROM ${schema}.stream_changes WHERE stream_id = listed.stream_id COLLATE "C");`;

/**
 * While a snapshot is open, as during a dump, Postgres keeps every version of a stream's row. A key on the stream alone
 * would have each append visit all of them, to find the row and again to prove it unique. With the transaction in the
 * key, the current version is the last entry of its stream, and the next one has a key of its own. The lock of the
 * stream keeps it at one row, which earlier releases rely on.
 *
 * The range stands for an equality, with which the planner might search the other index. The plan is kept, and must not
 * be one for an empty table.
 */
const NOTE_CHANGES = (schema: string): string => `
  CREATE OR REPLACE FUNCTION ${schema}.note_changed_streams() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
  SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
  BEGIN
    WITH noted AS MATERIALIZED (
      SELECT changed, (
        SELECT ctid FROM ${schema}.stream_changes WHERE stream_id >= changed AND stream_id <= changed
        ORDER BY stream_id DESC, changed_in DESC LIMIT 1
      ) AS place
      FROM (SELECT DISTINCT stream_id COLLATE "C" AS changed FROM appended) streams
    ), updated AS (
      UPDATE ${schema}.stream_changes SET changed_in = pg_current_xact_id()
      WHERE ctid = ANY (ARRAY(SELECT place FROM noted WHERE place IS NOT NULL))
    )
    INSERT INTO ${schema}.stream_changes (stream_id, changed_in)
    SELECT changed, pg_current_xact_id() FROM noted WHERE place IS NULL;
    RETURN NULL;
  END $$`;

export const LOG_SCHEMA = `
  SELECT quote_ident(nspname) AS schema FROM pg_class JOIN pg_namespace space ON space.oid = relnamespace
  WHERE pg_class.oid = to_regclass('stream_ops')`;

/**
 * Creates what is missing and keeps what is there: the tables may be those of another relay, or of an older one without
 * `extra`.
 */
class CreateOpLog implements MigrationInterface {
  async up(runner: QueryRunner): Promise<void> {
    for (const [table, sql] of Object.entries(TABLES)) {
      const found = await runner.query('SELECT FROM pg_class WHERE oid = to_regclass($1)', [table]);
      if (found.length === 0) await runner.query(sql);
    }
    await runner.query(`ALTER TABLE stream_ops ADD COLUMN IF NOT EXISTS extra text NOT NULL DEFAULT '{}'`);
    const [found] = await runner.query(LOG_SCHEMA);
    await runner.query(CHANGES(found.schema));
  }

  async down(): Promise<void> {}
}

export const SCHEMA: PostgresSchema = {
  formatTable: 'op_store_format',
  lockClass: 3,
  migrations: [CreateOpLog],
  // Set by the first cut or restore (lifetime.ts).
  formatMax: 2,
};

const HAS_CHANGES_KEY = `
  SELECT WHERE NOT EXISTS (
    SELECT FROM pg_index WHERE indrelid = to_regclass('stream_changes') AND indisprimary AND indnatts = 1)`;

/** Appends wait at stream_ops, so that none runs the earlier trigger without the key that it needs. */
const CHANGES_KEY = (schema: string): string => `
  LOCK TABLE ${schema}.stream_ops IN SHARE MODE;
  ALTER TABLE ${schema}.stream_changes DROP CONSTRAINT stream_changes_pkey, ADD PRIMARY KEY (stream_id, changed_in);
  ${NOTE_CHANGES(schema)}`;

/** Gives the log of an earlier release the key and the trigger of today. That release goes on with both. */
export async function updateChanges(connection: PostgresConnection, warn: (message: string) => void): Promise<void> {
  const [row] = await connection.read<[string]>({ text: LOG_SCHEMA, values: [] });
  if (row === undefined) return;
  const fix = await changeIfPossible(connection, SCHEMA.lockClass, HAS_CHANGES_KEY, CHANGES_KEY(row[0]), 'a relay');
  if (fix === null) return;
  const what = 'stream_changes has the key of an earlier release, so appends slow down while a snapshot is open';
  warn(`${connection.where}: ${what}: ${fix}`);
}

const ENCODING = `SELECT current_setting('server_encoding'), to_regclass('stream_ops') IS NOT NULL`;

/** Only UTF-8 holds every text. An existing log in another encoding stays usable: what it cannot hold is refused. */
export async function checkEncoding(connection: PostgresConnection, warn: (message: string) => void): Promise<void> {
  const [row] = await connection.read<[encoding: string, hasLog: boolean]>({ text: ENCODING, values: [] });
  const [encoding, hasLog] = row!;
  if (encoding === 'UTF8') return;
  const what = `${connection.where} has the encoding ${encoding}, which cannot store every op: it needs UTF8`;
  if (!hasLog) throw new Fault('misconfigured', `${what} (${NEW_DATABASE})`);
  warn(`${what}. Move its tables to a database of that encoding (pg_dump, psql)`);
}

/**
 * The version of the collation that the database was created with. null before Postgres 15, and for collations that
 * never change.
 */
const CREATED_WITH = `
  SELECT quote_ident(datname), to_jsonb(d) ->> 'datcollversion' FROM pg_database d WHERE datname = current_database()`;

/** Tables with an index in that collation, if its version has changed since. */
const STALE = `
  SELECT DISTINCT indrelid::regclass::text AS name
  FROM pg_index JOIN pg_opclass ON pg_opclass.oid = ANY (indclass) JOIN pg_database ON datname = current_database()
  WHERE pg_database_collation_actual_version(pg_database.oid) <> $1
    AND opcname = 'text_ops' AND '"default"'::regcollation = ANY (indcollation) AND indrelid IN (
      to_regclass('stream_ops'), to_regclass('stream_erasures'), to_regclass('prefix_claims'), to_regclass('machine_presence'))
  ORDER BY name`;

/** Warns when the indexes of a log that older releases created may be out of order. */
export async function checkOrder(connection: PostgresConnection, warn: (message: string) => void): Promise<void> {
  const [row] = await connection.read<[string, string | null]>({ text: CREATED_WITH, values: [] });
  const [database, version] = row ?? ['', null];
  if (version === null) return;
  const stale = await connection.read<[string]>({ text: STALE, values: [version] });
  if (stale.length === 0) return;
  const fix = [
    ...stale.map(([table]) => `REINDEX TABLE CONCURRENTLY ${table}`),
    `ALTER DATABASE ${database} REFRESH COLLATION VERSION`,
  ];
  warn(
    `${connection.where} has a different collation than when its indexes were created, so they may miss ops: ${fix.join('; ')}`,
  );
}
