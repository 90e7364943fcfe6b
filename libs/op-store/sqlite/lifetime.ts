import type { Handle } from '@tidemark/driver/sqlite';
import type { Clock } from '@tidemark/kernel';
import type { TransactionalLifetimeStore } from '../lifetime.ts';
import { sql, type SqlDatabase, SqlLifetimeStore } from '../sql-lifetime.ts';
import { REMEMBER_ROWID } from './changes.ts';
import type { Statements } from './commands.ts';
import type { SqliteConnection } from './connection.ts';
import { sqlitePacks, TRIM_PACK, trimPack } from './packs.ts';
import { type Fitted, fittedTo, inAnyFormat, raiseForCuts } from './raised-format.ts';

/** The trigger keeps every writer from storing a cut op again, also one that began before these tables existed. */
const TABLES = [
  sql`
    CREATE TABLE IF NOT EXISTS log_lifetime (
      only_row integer PRIMARY KEY CHECK (only_row = 1),
      version  integer NOT NULL,
      base     integer NOT NULL,
      store_id text    NOT NULL,
      state    text    NOT NULL)`,
  sql`
    CREATE TABLE IF NOT EXISTS stream_lifetimes (
      number    integer PRIMARY KEY,
      stream_id text    NOT NULL UNIQUE,
      version   integer NOT NULL DEFAULT 0,
      purged    integer NOT NULL DEFAULT 0,
      state     text    NOT NULL DEFAULT '{}')`,
  sql`
    CREATE TABLE IF NOT EXISTS stream_segments (
      stream  integer NOT NULL,
      last    integer NOT NULL,
      segment text    NOT NULL,
      PRIMARY KEY (stream, last)) WITHOUT ROWID`,
  sql`
    CREATE TABLE IF NOT EXISTS cut_ops (
      stream integer NOT NULL,
      op_id  text    NOT NULL,
      seq    integer NOT NULL,
      PRIMARY KEY (stream, op_id)) WITHOUT ROWID`,
  sql`
    CREATE TRIGGER IF NOT EXISTS skip_cut_ops BEFORE INSERT ON stream_ops
    WHEN EXISTS (SELECT 1 FROM stream_lifetimes JOIN cut_ops ON stream = number WHERE stream_id = NEW.stream_id AND op_id = NEW.op_id)
    BEGIN SELECT RAISE(IGNORE); END`,
  sql`INSERT OR IGNORE INTO log_lifetime VALUES (1, 0, 0, 'original', '{}')`,
];

const HAS_TABLES = sql`SELECT 1 FROM sqlite_schema WHERE name = 'log_lifetime'`;
/** Stands for raiseForCuts, which is not a single statement. */
const RAISE_FORMAT = sql`-- raise the format`;

export function sqliteDatabase(connection: SqliteConnection): SqlDatabase {
  const using = inAnyFormat(connection.handle, (log) => log.cached);
  const database: SqlDatabase = {
    packs: sqlitePacks(connection),
    read: ({ text, values }) => connection.read(() => using((cached) => cached(text).raw().all(values) as unknown[][])),
    write: (_stream, statements) => connection.write({ kind: 'statements', statements }),
    createTables: async () => void (await database.write(null, TABLES)),
    hasTables: HAS_TABLES,
    copyMark: async () => ({ isCopy: sql`store_id <> 'original'`, noteOriginal: sql`store_id = 'original'` }),
    raiseFormat: RAISE_FORMAT,
    beforeErasure: [{ text: REMEMBER_ROWID, values: [] }],
    beforeTimeline: [],
    jsonElements: sql`json_each`,
    jsonRows: sql`json_each`,
    // The writer has the whole file.
    tryLock: () => sql`true`,
    isStorable: () => true,
  };
  return database;
}

export function sqliteLifetime(connection: SqliteConnection, clock: Clock): TransactionalLifetimeStore {
  const database = sqliteDatabase(connection);
  const newest = sql`SELECT coalesce(max(rowid), 0) FROM stream_ops`;
  const pace = pacing(clock);
  return Object.assign(new SqlLifetimeStore(database, clock), {
    pace: async (step: keyof typeof STEP_OPS_MIN) =>
      Math.max(pace((await database.read(newest))[0]![0] as bigint), STEP_OPS_MIN[step]),
  });
}

/** Such a step takes about as long as an append, also if each op id is on another page of its indexes. */
const STEP_OPS_MIN = { read: 32, cut: 8 };
const STEP_OPS_MAX = 1000;
/** A cut reads each op twice and then removes it, and has to be faster than appends. */
const STEPS_PER_OP = 4;
const QUIET_MS = 10_000;
/**
 * What batches earn beyond one step goes to the next steps, but not across a pause: beside single appends a run would
 * begin with many large ones.
 */
const CREDIT_OPS_MAX = 40 * STEP_OPS_MAX;
const PAUSE_MS = 1000;

/** Returns the size of a step for the newest rowid: small beside few appends, and large beside many or none. */
function pacing(clock: Clock): (rowid: bigint) => number {
  let last: { readonly rowid: bigint; readonly atMs: number } | undefined;
  let [credit, askedAtMs] = [0, -Infinity];
  return (rowid) => {
    const nowMs = clock.monotonic();
    // An erasure may lower the rowid.
    const appended = Math.max(Number(rowid - (last?.rowid ?? rowid)), 0);
    if (last?.rowid !== rowid) last = { rowid, atMs: nowMs };
    credit = Math.min(credit + STEPS_PER_OP * appended, nowMs - askedAtMs < PAUSE_MS ? CREDIT_OPS_MAX : STEP_OPS_MAX);
    askedAtMs = nowMs;
    const step = Math.min(credit, STEP_OPS_MAX);
    credit -= step;
    return nowMs - last.atMs >= QUIET_MS ? STEP_OPS_MAX : step;
  };
}

/**
 * Makes a copy of a log begin a timeline when a relay opens it. Version 0.1.0 would not, so it gets a format that 0.1.0
 * refuses.
 */
export function markAsCopy(handle: Handle): void {
  const { prepare } = fittedTo(handle);
  for (const { text } of [...TABLES, sql`UPDATE log_lifetime SET store_id = 'copy'`]) prepare(text).run();
  if ((handle.pragma('user_version', { simple: true }) as number) < 4) handle.pragma('user_version = 4');
}

/** Another process may create the tables at any time. */
export const hasLifetime = ({ cached }: Fitted): boolean => cached(HAS_TABLES.text).get() !== undefined;

export function baseOf(log: Fitted): bigint {
  const base = hasLifetime(log) ? log.cached('SELECT base FROM log_lifetime').pluck().get() : undefined;
  return (base as bigint | undefined) ?? 0n;
}

/** The writer calls the result in its transaction. */
export function prepareStatements(handle: Handle): (command: Statements) => boolean {
  const using = inAnyFormat(handle, (log) => log);
  return ({ statements }) => {
    let changes = 0;
    for (const { text, values } of statements) {
      using((log) => {
        if (text === RAISE_FORMAT.text) raiseForCuts(handle);
        else if (!text.startsWith(TRIM_PACK.text)) changes = log.cached(text).run(values).changes;
        else for (const row of log.cached(text).raw().all(values)) trimPack(log, ...(row as [string, bigint]));
      });
    }
    return changes > 0;
  };
}
