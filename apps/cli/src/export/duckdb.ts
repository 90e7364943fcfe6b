import { randomUUID } from 'node:crypto';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { JsonNumber, JsonObject, type JsonValue } from '@tidemark/wire';
import manifest from '../../../../package.json' with { type: 'json' };
import { messageOf, Problem } from '../kit/terminal.ts';

const PACKAGE = '@duckdb/node-api';

/** The part of the package that we use. Its own types are not installed. */
interface DuckDb {
  readonly DuckDBInstance: {
    create(file: string, settings: object): Promise<Closable & { connect(): Promise<Connection> }>;
  };
  readonly DuckDBTimestampTZValue: { timezoneOffsetInMinutes: number };
}
type Closable = { closeSync(): void };
type Connection = Closable & { run(sql: string): Promise<SqlResult> };
export type SqlResult = { deduplicatedColumnNames(): string[]; yieldRows(): AsyncIterable<unknown[][]> };

/** Looks in the user's cache, which serves a checkout and any kind of installation, and then beside Tidemark. */
export function loadDuckDb(): DuckDb {
  const cache = path.join(process.env.XDG_CACHE_HOME || path.join(os.homedir(), '.cache'), 'tidemark', 'duckdb');
  const load = createRequire(import.meta.url);
  try {
    return load(load.resolve(PACKAGE, { paths: [cache, import.meta.dirname] })) as DuckDb;
  } catch (error) {
    const reason = (error as NodeJS.ErrnoException).code === 'MODULE_NOT_FOUND' ? '' : ` (${messageOf(error)})`;
    const quoted = process.platform === 'win32' ? `"${cache}"` : `'${cache.replaceAll("'", `'\\''`)}'`;
    const install = `npm install --prefix ${quoted} ${PACKAGE}@${manifest.onDemand[PACKAGE]}`;
    throw new Problem([`sql needs DuckDB${reason}; install it with:`, install]);
  }
}

const literal = (text: string): string => `'${text.replaceAll("'", "''")}'`;

/** Runs the work in a database that has these views of files, and reaches only their folder (EXP-6). */
export async function withViews(
  duckdb: DuckDb,
  folder: string,
  views: ReadonlyMap<string, readonly string[]>,
  work: (connection: Connection) => Promise<void>,
): Promise<void> {
  // DuckDB would read * and [ in the folder's own path as a pattern.
  process.chdir(folder);
  duckdb.DuckDBTimestampTZValue.timezoneOffsetInMinutes = 0;
  const instance = await duckdb.DuckDBInstance.create(':memory:', {
    autoinstall_known_extensions: 'false',
    autoload_known_extensions: 'false',
    temp_directory: path.join(os.tmpdir(), `tidemark-sql-${randomUUID()}`),
  });
  const connection = await instance.connect();
  try {
    await connection.run(`SET TimeZone = 'UTC'; SET Calendar = 'gregorian';
      SET allowed_directories = [${literal(process.cwd())}];
      SET enable_external_access = false; SET lock_configuration = true`);
    for (const [name, files] of views)
      await connection.run(`CREATE VIEW "${name.replaceAll('"', '""')}" AS FROM read_parquet([${files.map(literal)}])`);
    await work(connection);
  } catch (error) {
    throw new Problem(messageOf(error).split('\n'));
  } finally {
    connection.closeSync();
    instance.closeSync();
  }
}

/** Converts a value of DuckDB. Numbers keep every digit, but not the zeros that pad a decimal. */
export function jsonOf(value: unknown): JsonValue {
  if (value === null || typeof value === 'boolean' || typeof value === 'string') return value;
  if (typeof value !== 'object') return /\d/.test(String(value)) ? new JsonNumber(String(value)) : String(value);
  if ('scale' in value)
    return new JsonNumber(
      String(value)
        .replace(/(?<!\d)\./, '0.')
        .replace(/\.0*$|(\.\d*[1-9])0+$/, '$1'),
    );
  if ('items' in value) return (value.items as unknown[]).map(jsonOf);
  if (!('entries' in value)) return String(value);
  const entries = Array.isArray(value.entries)
    ? value.entries.map((entry: { key: unknown; value: unknown }) => [entry.key, entry.value])
    : Object.entries(value.entries as object);
  return new JsonObject(new Map(entries.map(([key, member]) => [String(key), jsonOf(member)])));
}
