import { amountOf, type Decimal, minus, plus } from '@tidemark/fold/decimal';
import type { Total } from '@tidemark/fold/total';
import { recordMeets } from '@tidemark/views';
import { jsonSpan, readJson, type RecordField } from '@tidemark/wire';
import type { InputEntry, Readable } from '../input/input.ts';

/** `sum` and `nonZeroCount` cover the records before the last one. */
interface SummedColumn {
  readonly field: RecordField;
  sum: Decimal;
  nonZeroCount: number;
  last: Decimal;
}

const ZERO: Decimal = { units: 0n, scale: 0 };
/** Fewer amounts, such as 1 and 1 above 2, often add up by chance. */
const AMOUNTS_MIN = 5;

/** Notices if the last record of one file is a row of sums without a label. */
export class SumRow {
  /** The entries from the last record on, if that looks like sums. */
  held: readonly InputEntry[] = [];
  readonly #totals: readonly Total[];
  readonly #columns: readonly SummedColumn[];
  #last: Readable | null = null;

  constructor(totals: readonly Total[]) {
    const fields = new Map(totals.flatMap(({ rule }) => rule.sum ?? []).map((field) => [field.text, field]));
    this.#totals = totals;
    this.#columns = Array.from(fields.values(), (field) => ({ field, sum: ZERO, nonZeroCount: 0, last: ZERO }));
  }

  /** Takes the next entries, and returns those that are certainly no row of sums. */
  pass(entries: readonly InputEntry[]): InputEntry[] {
    for (const entry of entries) if ('text' in entry) this.add(entry);
    const passed = [...this.held, ...entries];
    this.held = this.findWarning() === null ? [] : passed.splice(passed.indexOf(this.#last!));
    return passed;
  }

  add(record: Readable): void {
    this.#last = record;
    for (const column of this.#columns) {
      column.sum = plus(column.sum, column.last);
      if (column.last.units !== 0n) column.nonZeroCount++;
      column.last = readAmount(record.text, column.field) ?? ZERO;
    }
  }

  /** It counts only at the end of the file. A row that no total counts does no harm, and gets no warning. */
  findWarning(): { readonly line: number; readonly message: string } | null {
    const evidence = this.#columns.find(({ sum, nonZeroCount }) => sum.units !== 0n && nonZeroCount >= AMOUNTS_MIN);
    if (evidence === undefined || this.#last === null) return null;
    if (this.#columns.some(({ sum, last }) => minus(sum, last).units !== 0n)) return null;
    const record = readJson(this.#last.text);
    if (!this.#totals.some(({ where }) => recordMeets(record, where))) return null;
    const message =
      `this last row counts as a record, but its ${JSON.stringify(evidence.field.text)} is the sum of the rows above: ` +
      'if it is a row of sums, remove it from the file; once it is stored, also import all files of the table with ' +
      '--replace, or take it out with tidemark table void';
    return { line: this.#last.line, message };
  }
}

function readAmount(text: string, { path }: RecordField): Decimal | null {
  const span = jsonSpan(text, path);
  return span === null ? null : amountOf(readJson(text.slice(span.start, span.end)));
}
