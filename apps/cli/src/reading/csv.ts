import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { JsonNumber, type JsonValue } from '@tidemark/wire';
import { csvText, describeEscapedCells, looksLikeFormula } from '@tidemark/wire/csv';
import { complain, flush, messageOf, Problem, sayRaw } from '../kit/terminal.ts';
import { OutputColumns, type OutputRow, textOf } from './rows.ts';

/** A spreadsheet has this many columns. */
const COLUMNS_MAX = 16_384;
const WRITE_CHARS = 256 * 1024;

/** How many cells `csvCell` has changed since the last note. */
let escapedCells = 0;

/**
 * Prints rows as CSV (RFC 4180). The header must name members that only the last row has, so the rows wait in a
 * temporary file: memory stays bounded, and a list that fails halfway prints nothing.
 */
export async function sayCsv(
  batches: AsyncIterable<readonly OutputRow[]> | Iterable<readonly OutputRow[]>,
): Promise<void> {
  const file = await openNameless().catch(failOfSpool);
  try {
    const columns = new OutputColumns();
    for await (const rows of batches) {
      const lines = rows.map((row) => spooled(row, columns));
      await file.appendFile(lines.join('')).catch(failOfSpool);
    }
    await copy(file, columns);
  } catch (error) {
    // The cells were not printed.
    escapedCells = 0;
    throw error;
  } finally {
    await file.close();
  }
}

/**
 * Opens a temporary file and unlinks it at once, so that the user's data is not left behind however the process ends.
 */
async function openNameless(): Promise<FileHandle> {
  const name = path.join(os.tmpdir(), `tidemark-${randomUUID()}`);
  const file = await open(name, 'ax+', 0o600);
  await unlink(name);
  return file;
}

function failOfSpool(error: unknown): never {
  const fix = 'set TMPDIR to a folder with room for them; nothing was printed';
  throw new Problem(`--csv: cannot keep the rows in ${os.tmpdir()}: ${messageOf(error)}; ${fix}`);
}

/**
 * Encodes one line of the temporary file: the number of columns up to this row, and the row with that many cells. Later
 * columns are only appended.
 */
function spooled(row: OutputRow, columns: OutputColumns): string {
  columns.add(row);
  if (columns.names.size > COLUMNS_MAX)
    throw new Problem(`--csv: the documents have more than ${COLUMNS_MAX} fields; use --json. Nothing was printed`);
  const cells = [...columns.names.keys()].map((pointer) => csvCell(row.get(pointer) ?? null));
  // A reader of lines would also break at these two, which JSON leaves as they are.
  const line = JSON.stringify([cells.length, cells.join(',')]).replaceAll('\u2028', '\\u2028');
  return `${line.replaceAll('\u2029', '\\u2029')}\n`;
}

async function copy(file: FileHandle, { names }: OutputColumns): Promise<void> {
  let [lines, chars] = [[[...names.values()].map(csvCell).join(',')], 0];
  for await (const line of file.readLines({ start: 0, autoClose: false })) {
    const [count, cells] = JSON.parse(line) as [number, string];
    lines.push(cells + ','.repeat(names.size - count));
    chars += cells.length + names.size;
    if (chars < WRITE_CHARS) continue;
    sayRaw(lines, '\r\n');
    if (!(await flush())) return;
    [lines, chars] = [[], 0];
  }
  sayRaw(lines, '\r\n');
}

/** A JSON number is not a formula, so a negative one stays a number. */
export function csvCell(value: JsonValue): string {
  if (value === null) return '';
  if (value instanceof JsonNumber) return value.text;
  const text = textOf(value);
  if (looksLikeFormula(text)) escapedCells++;
  return csvText(text);
}

/** Runs after every command with `--csv`. */
export function noteEscapedCells(): void {
  if (escapedCells > 0) complain(`note: ${describeEscapedCells(escapedCells)}; --json prints the exact values`);
  escapedCells = 0;
}
