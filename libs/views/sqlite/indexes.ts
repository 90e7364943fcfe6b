import type { Handle } from '@tidemark/driver/sqlite';
import { JsonNumber } from '@tidemark/wire';
import { BODY, parseFieldPath } from '../conditions.ts';
import { INDEX_PREFIX, KEY_CHARACTERS, type KeyRange, byName } from '../lookups.ts';
import type { FieldIndex } from '../port.ts';
import { type Scalar, compareScalars } from '../scalars.ts';

/** The key of cells that every look-up reads. */
export const UNSURE = `x''`;

/**
 * Returns the statements that create the wanted indexes and remove all others, also those of earlier releases, which
 * make theirs again when they start. The indexes use only functions of SQLite, so those keep them up to date too.
 */
export function indexChanges(handle: Handle, indexes: readonly FieldIndex[]): string[] {
  const wanted = byName(indexes);
  const known = handle.prepare<[], string>(INDEX_NAMES).pluck().all();
  const statements = known.filter((name) => !wanted.has(name)).map((name) => `DROP INDEX IF EXISTS ${name}`);
  for (const [name, index] of wanted) {
    if (known.includes(name)) continue;
    const columns = `stream, epoch, ${keyOf(index)}, id`;
    statements.push(`CREATE INDEX IF NOT EXISTS ${name} ON cells (${columns}) WHERE ${cellsOf(index)}`);
  }
  return statements;
}

export const INDEX_NAMES = `SELECT name FROM sqlite_schema WHERE name GLOB '${INDEX_PREFIX}*' OR name GLOB 'cells_by_*'`;

/**
 * The cells of an index: those of the field, and the records. The index and a query must say it word for word alike.
 */
export const cellsOf = ({ kind, field }: FieldIndex): string =>
  `kind = ${quoted(kind)} AND field IN (${quoted(field)}, '${BODY}') AND value IS NOT NULL`;

/** What a cell is found by. SQLite ends texts and names at U+0000, and a counter shows the sum of its cells. */
export function keyOf({ field }: FieldIndex): string {
  const paths = pathsOf(parseFieldPath(field).path);
  const inRecord = paths === null ? UNSURE : `coalesce(${paths.map(keyAt).join(', ')}, NULL)`;
  return `CASE WHEN shape = 'counter' OR instr(value, '\\u0000') OR NOT json_valid(value) THEN ${UNSURE} ELSE coalesce(
    CASE WHEN field = ${quoted(field)} THEN ${keyAt('$')} END,
    CASE WHEN field = '${BODY}' THEN ${inRecord} END) END`;
}

const PATHS_MAX = 16;

/**
 * A step of digits is a position or a name, which SQLite spells differently. Returns null if there are too many
 * spellings.
 */
function pathsOf(steps: readonly string[]): string[] | null {
  let paths = ['$'];
  for (const step of steps) {
    const name = `."${step.replaceAll('\\', '\\u005c').replaceAll('"', '\\u0022')}"`;
    const spellings = /^(0|[1-9]\d{0,8})$/.test(step) ? [name, `[${step}]`] : [name];
    paths = paths.flatMap((path) => spellings.map((spelling) => path + spelling));
    if (paths.length > PATHS_MAX) return null;
  }
  return paths;
}

/** SQLite reads only the first digits and a bounded exponent, so it may be far off for a longer number. */
const NUMBER_CHARACTERS_MAX = 100;

function keyAt(path: string): string {
  const at = quoted(path);
  const number = `CASE WHEN length(value -> ${at}) > ${NUMBER_CHARACTERS_MAX} THEN ${UNSURE} ELSE value ->> ${at} END`;
  return `CASE json_type(value, ${at})
    WHEN 'text' THEN substr(value ->> ${at}, 1, ${KEY_CHARACTERS})
    WHEN 'integer' THEN ${number} WHEN 'real' THEN ${number}
    WHEN 'false' THEN x'00' WHEN 'true' THEN x'01' WHEN 'array' THEN ${UNSURE} END`;
}

const quoted = (text: string): string => `'${text.replaceAll("'", "''")}'`;

type Key = string | number | Buffer;

/** The lowest and the highest key of a look-up, which are the same if one key is enough. */
export function keysOf({ from, to, isPoint }: KeyRange): { readonly low: Key; readonly high: Key } {
  if (!isPoint || !isExact(from)) return { low: keyNear(from, -1), high: keyNear(to, 1) };
  const key = keyNear(from, 0);
  return { low: key, high: key };
}

/** SQLite rounds other numbers in its own way, which also depends on their spelling. */
function isExact(value: Scalar): boolean {
  if (!(value instanceof JsonNumber)) return true;
  const rounded = Number(value.text);
  return Number.isSafeInteger(rounded) && compareScalars(value, new JsonNumber(String(rounded))) === 0;
}

/** A number is moved to that side by more than any rounding. */
function keyNear(value: Scalar, side: -1 | 0 | 1): Key {
  if (typeof value === 'string') return value;
  if (typeof value === 'boolean') return Buffer.of(Number(value));
  const finite = Math.max(-Number.MAX_VALUE, Math.min(Number(value.text), Number.MAX_VALUE));
  return finite + side * (Math.abs(finite) * 2 ** -48 + 1e-300);
}
