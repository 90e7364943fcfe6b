import { channelOf, type DatabaseOptions, openPostgres, type SchemaProblem } from '@tidemark/driver/postgres';
import { IS_AURORA, IS_NEON } from './copies.ts';
import { WRITER } from './index.ts';

/** What decides whether the services can rely on a database. */
export interface DatabaseFacts {
  readonly version: string;
  /** Quoted for SQL. */
  readonly role: string;
  readonly nowMs: number;
  readonly isReadOnly: boolean;
  /** Also true on Aurora and Neon, whose storage does not depend on `fsync`. */
  readonly syncs: boolean;
  readonly connections: number;
  readonly connectionsMax: number;
  readonly mayCreate: boolean;
  readonly schemaProblem: SchemaProblem | null;
  /**
   * How many of the tables that were asked for exist, and those of them in which the role cannot read and change rows.
   */
  readonly tables: number;
  readonly denied: readonly string[];
  /** What keeps Postgres from removing dead rows in this database. */
  readonly vacuumHolders: readonly VacuumHolder[];
}

export interface VacuumHolder {
  readonly kind: 'session' | 'standby' | 'slot' | 'prepared';
  /** A pid, or a name as an SQL literal. */
  readonly id: string;
  /** The application_name, or empty. */
  readonly program: string;
  /** How many transactions have written since, on the whole server. */
  readonly transactions: number;
  /** False for a snapshot, which may only be as old as it is because another transaction was open at its start. */
  readonly isOrigin: boolean;
  /** Null for standbys and slots, and for sessions whose times the role may not see. */
  readonly seconds: number | null;
}

/**
 * A snapshot holds back only its own database, while a transaction that has written holds back the snapshots of all.
 * Vacuums hold back nothing, and logical slots only the catalogs.
 */
const VACUUM_HOLDERS = `
  SELECT CASE WHEN datname IS NULL THEN 'standby' ELSE 'session' END AS kind, pid::text AS id,
    coalesce(application_name, '') AS program, greatest(age(backend_xmin), age(backend_xid)) AS transactions,
    floor(extract(epoch FROM now() - xact_start)) AS seconds,
    coalesce(age(backend_xid) >= coalesce(age(backend_xmin), 0), false) AS "isOrigin"
  FROM pg_stat_activity
  WHERE (backend_xid IS NOT NULL OR (backend_xmin IS NOT NULL AND (datname IS NULL OR datname = current_database())))
    AND pid <> pg_backend_pid() AND usesysid IS NOT NULL AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum)
  UNION ALL
  SELECT 'slot', quote_literal(slot_name), '', age(xmin), NULL, false FROM pg_replication_slots WHERE xmin IS NOT NULL
  UNION ALL
  SELECT 'prepared', quote_literal(gid), '', age(transaction), floor(extract(epoch FROM now() - prepared)), true
  FROM pg_prepared_xacts`;

const FACTS = `
  WITH found AS (SELECT name, to_regclass(name) AS id FROM unnest(string_to_array($1, ',')) name WHERE to_regclass(name) IS NOT NULL)
  SELECT json_build_object(
    'version', split_part(current_setting('server_version'), ' ', 1),
    'role', quote_ident(current_user),
    'nowMs', floor(1000 * extract(epoch FROM clock_timestamp())),
    'isReadOnly', pg_is_in_recovery() OR current_setting('default_transaction_read_only')::boolean,
    'syncs', current_setting('fsync')::boolean OR ${IS_AURORA} OR ${IS_NEON},
    'connections', (SELECT sum(numbackends) FROM pg_stat_database),
    'connectionsMax', current_setting('max_connections')::integer,
    'mayCreate', coalesce(has_schema_privilege(current_schema(), 'CREATE'), false),
    'tables', (SELECT count(*) FROM found),
    'denied', ARRAY(
      SELECT DISTINCT name FROM found, unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) action
      WHERE NOT has_table_privilege(id, action) ORDER BY name),
    'vacuumHolders', ARRAY(SELECT to_json(holder) FROM (${VACUUM_HOLDERS}) holder)
  )::text`;

/** Connects as the services do, but migrates and writes nothing. */
export function inspectPostgres(options: DatabaseOptions, tables: readonly string[]): Promise<DatabaseFacts> {
  const brief = { poolMax: 1, acquireTimeoutMs: 10_000, ...options };
  return openPostgres(brief, { ...WRITER, writes: false }, async (connection) => {
    const [row] = await connection.read<[string]>({ text: FACTS, values: [tables.join()] });
    const { problem } = await connection.session((client) => connection.pool.schemaGuard.inspect(client, tables));
    await connection.close();
    return { ...(JSON.parse(row?.[0] ?? '') as DatabaseFacts), schemaProblem: problem };
  });
}

const LISTENERS = `
  SELECT format('pid %s from %s', pid, coalesce(host(client_addr), 'a local socket')) FROM pg_stat_activity
  WHERE datname = current_database() AND starts_with(query, 'LISTEN ' || $1) ORDER BY pid`;

/**
 * Names the sessions in which relays and fold-workers listen to this log, as far as the role may see them. Other
 * sessions prove nothing: they may be idle ones of a pooler, or belong to an installation in another schema.
 */
export function listeningSessions(options: DatabaseOptions): Promise<string[]> {
  return openPostgres(options, { ...WRITER, writes: false }, async (connection) => {
    const rows = await connection.read<[string]>({
      text: LISTENERS,
      values: [await channelOf(connection, 'stream_ops')],
    });
    await connection.close();
    return rows.map(([session]) => session);
  });
}
