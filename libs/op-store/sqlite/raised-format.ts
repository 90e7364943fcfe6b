/**
 * Two features raise the format of a log, so that older builds do not open it. A process that has it open already would
 * still skip ops, so each also renames something that its statements name:
 *
 *     4   the first cut or restore    the column envelope_version becomes envelope
 *     5   packs                       the table stream_ops becomes stream_rows
 *
 * Statements are written with the original names and the columns of packs, and are fitted to the file.
 */
import type { Handle } from '@tidemark/driver/sqlite';
import type { Statement } from 'better-sqlite3';
import { PACKED_ID_TABLES, PackedIds } from './packed-ids.ts';

export const PACKED_FORMAT = 5;

/** A handle whose `prepare` fits statements to the format that the file had when it was made. */
export interface Fitted extends Pick<Handle, 'prepare' | 'transaction' | 'pragma'> {
  readonly format: number;
  /** Like `prepare`, once for each text, and with bigints. */
  readonly cached: (text: string) => Statement;
  /** Null in a format without packs. */
  readonly ids: PackedIds | null;
}

/** By the names, since a backup has the user_version 4 before its column is renamed. */
const FORMAT = `
  SELECT CASE WHEN EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'stream_rows') THEN 5
    WHEN EXISTS (SELECT 1 FROM pragma_table_info('stream_ops') WHERE name = 'envelope') THEN 4 ELSE 3 END`;

const formatOf = (handle: Handle): number => handle.prepare(FORMAT).pluck().get() as number;

/** Call this in a transaction. It is idempotent. */
export function raiseForCuts(handle: Handle): void {
  if (formatOf(handle) === 3)
    handle.exec('ALTER TABLE stream_ops RENAME COLUMN envelope_version TO envelope; PRAGMA user_version = 4');
}

/**
 * Call this in a transaction. It copies no rows, and returns false if the log has that format already. The index takes
 * the old name of the table, or a relay of another program would create that table and serve an empty log.
 */
export function raiseForPacks(handle: Handle): boolean {
  const format = formatOf(handle);
  if (format === PACKED_FORMAT) return false;
  if (format === 4) handle.exec('ALTER TABLE stream_ops RENAME COLUMN envelope TO envelope_version');
  handle.exec(`
    ALTER TABLE stream_ops RENAME TO stream_rows;
    ALTER TABLE stream_rows ADD COLUMN pack_ops integer NOT NULL DEFAULT 0;
    ALTER TABLE stream_rows ADD COLUMN pack_bytes integer NOT NULL DEFAULT 0;
    ALTER TABLE stream_rows ADD COLUMN pack blob;
    CREATE TABLE pack_rule (ops_min integer NOT NULL, ops_max integer NOT NULL CHECK (ops_max <= 256), domain text);
    INSERT INTO pack_rule VALUES (16, 256, 'event');
    CREATE INDEX stream_ops ON pack_rule (domain);
    ${PACKED_ID_TABLES};
    PRAGMA user_version = ${PACKED_FORMAT}`);
  return true;
}

export function fittedTo(handle: Handle): Fitted {
  const format = formatOf(handle);
  const prepare = ((text) => handle.prepare(fit(text, format))) as Handle['prepare'];
  const cached = preparing({ prepare });
  return {
    format,
    prepare,
    cached,
    ids: format === PACKED_FORMAT ? new PackedIds(cached) : null,
    transaction: handle.transaction.bind(handle),
    pragma: handle.pragma.bind(handle),
  };
}

function fit(text: string, format: number): string {
  if (format === PACKED_FORMAT) return text.replace(/\bstream_ops\b/g, 'stream_rows');
  const unpacked = text.replace(/\bpack_(ops|bytes)\b/g, '0').replace(/\bpack\b/g, 'NULL');
  return format === 4 ? unpacked.replace(/envelope_version(?!')/g, 'envelope') : unpacked;
}

/**
 * Returns a function that runs work on what `prepare` returns. When any process has raised the format, both run again,
 * so work must not write before its first statement that names something renamed.
 */
export function inAnyFormat<Prepared>(
  handle: Handle,
  prepare: (fitted: Fitted) => Prepared,
): <Result>(work: (prepared: Prepared) => Result) => Result {
  const version = handle.prepare('PRAGMA user_version').pluck();
  const prepareAnew = handle.transaction(() => {
    const fitted = fittedTo(handle);
    return { format: fitted.format, prepared: prepare(fitted) };
  });
  let known = prepareAnew();
  return (work) => {
    // Work that only looks for packed ids would not fail.
    if (known.format < PACKED_FORMAT && version.get() === PACKED_FORMAT) known = prepareAnew();
    for (; ; known = prepareAnew()) {
      try {
        return work(known.prepared);
      } catch (thrown) {
        if ((thrown as { code?: unknown }).code !== 'SQLITE_ERROR' || formatOf(handle) === known.format) throw thrown;
      }
    }
  };
}

/** Prepares each text at its first use. */
export function preparing(handle: Pick<Handle, 'prepare'>): (text: string) => Statement {
  const known = new Map<string, Statement>();
  return (text) => {
    if (!known.has(text)) known.set(text, handle.prepare(text).safeIntegers());
    return known.get(text)!;
  };
}
