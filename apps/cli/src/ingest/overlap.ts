import { type JsonObject, readJson } from '@tidemark/wire';
import { shortened } from '../kit/terminal.ts';
import type { Identified } from './ids.ts';
import { WHOLE_ROW } from './row-ids.ts';
import type { StoredGroups } from './stored-groups.ts';
import { propertiesOf, type Table } from './table.ts';
import type { Objection, Times } from './times.ts';

/** The new rows of a file. Two arrays of numbers take less memory than an object for each row. */
interface NewRows {
  readonly lines: number[];
  readonly timesMs: number[];
}

/**
 * Looks for signs that a file repeats stored rows in another form. With ids from the whole row, such rows are new, and
 * count twice.
 */
export class Overlap {
  readonly #times: Times | null;
  readonly #storedGroups: StoredGroups | null;
  /** The columns from which the table was made. Empty if they are unknown. */
  readonly #known: ReadonlySet<string>;
  readonly #asWritten: NewRows = { lines: [], timesMs: [] };
  readonly #rewritten: NewRows = { lines: [], timesMs: [] };
  readonly #duplicates = { count: 0, rewritten: 0, firstMs: Infinity, lastMs: -Infinity };
  #changedColumns: Objection | null = null;
  #hasHeader = false;
  #hasNewRows = false;

  constructor(table: Table, times: Times | null, storedGroups: StoredGroups | null) {
    this.#times = times;
    this.#storedGroups = storedGroups;
    this.#known = new Set(table.id_field === WHOLE_ROW ? propertiesOf(table.schema).keys() : []);
  }

  /** A JSON record may leave out any field, so only a header shows that a column was removed. */
  addHeader(line: number, names: readonly string[]): void {
    const removed = [...this.#known].filter((name) => !names.includes(name));
    this.#changedColumns = this.#compareColumns(line, names, removed);
    this.#hasHeader = true;
  }

  async beforePost(rows: readonly Identified[]): Promise<void> {
    await this.#storedGroups?.sample(rows);
  }

  addNew({ line, text, isRewritten }: Identified): void {
    const record = readJson(text) as JsonObject;
    this.#hasNewRows = true;
    this.#storedGroups?.addNew(line, record);
    if (!this.#hasHeader) this.#changedColumns ??= this.#compareColumns(line, [...record.members.keys()], []);
    const timeMs = this.#times?.readMs(record) ?? null;
    if (timeMs === null) return;
    const rows = isRewritten ? this.#rewritten : this.#asWritten;
    rows.lines.push(line);
    rows.timesMs.push(timeMs);
  }

  addDuplicate({ text, isRewritten }: Identified): void {
    const record = readJson(text);
    this.#storedGroups?.addDuplicate(record);
    const duplicates = this.#duplicates;
    duplicates.count++;
    if (isRewritten) duplicates.rewritten++;
    const timeMs = this.#times?.readMs(record) ?? null;
    if (timeMs === null) return;
    duplicates.firstMs = Math.min(duplicates.firstMs, timeMs);
    duplicates.lastMs = Math.max(duplicates.lastMs, timeMs);
  }

  /** Call this after the last row. */
  findWarning(): Objection | null {
    return this.#findWarningInFile() ?? this.#storedGroups?.findWarning() ?? null;
  }

  #findWarningInFile(): Objection | null {
    const { count, rewritten, firstMs, lastMs } = this.#duplicates;
    if (count === 0) return this.#hasNewRows ? this.#changedColumns : null;
    // If no duplicate needed --dates, the earlier import has refused the rows that do, and this one completes it.
    const candidates = rewritten > 0 ? [this.#asWritten, this.#rewritten] : [this.#asWritten];
    const lines = candidates
      .flatMap((rows) => rows.lines.filter((_, at) => rows.timesMs[at]! >= firstMs && rows.timesMs[at]! <= lastMs))
      .sort((a, b) => a - b);
    const [line] = lines;
    if (line === undefined) return null;
    const rows = lines.length === 1 ? 'this new row is' : `${lines.length} new rows, from this one on, are`;
    const message =
      `${rows} dated among rows that were imported before. Rows that were only missing need nothing, but a row ` +
      'that the export has changed counts twice: remove its old version with tidemark table void';
    return { line, message };
  }

  #compareColumns(line: number, names: readonly string[], removed: readonly string[]): Objection | null {
    if (this.#known.size === 0) return null;
    const added = names.filter((name) => !this.#known.has(name));
    const changed = [...added, ...removed].filter((name) => name !== WHOLE_ROW);
    if (changed.length === 0) return null;
    const message =
      `the file and the table's schema differ in ${shortened(changed.join(', '))}, so rows that were imported with ` +
      'other columns count twice: if there are any, remove them with tidemark table void. To end this warning, list ' +
      'the columns of the file in the schema';
    return { line, message };
  }
}
