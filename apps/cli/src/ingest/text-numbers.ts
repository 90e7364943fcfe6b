import type { JsonObject } from '@tidemark/wire';
import { propertiesOf } from '@tidemark/wire/json-schema';
import { findDecimalMarks, MISSING, parseNumber } from '../input/csv/cells.ts';
import type { CsvColumn } from '../input/csv/columns.ts';
import { splitMoney } from '../input/money.ts';
import { shortened } from '../kit/terminal.ts';
import { type Table, typesIn } from '../reading/table.ts';
import type { InputOptions, Place } from './upload.ts';

interface CellCounts {
  numbers: number;
  words: number;
  /** Whether a cell such as NA stands for a missing value. Events without an amount may be the most. */
  hasMissing: boolean;
  /** Whether a cell has a leading zero, as no amount has. */
  hasCode: boolean;
}

/** Finds the numbers of one file that are stored as text, which `+` would join in a fold. */
export class TextNumbers {
  /** The first cell that has stayed text in a column of numbers, and what is wrong with it. */
  unread: string | null = null;
  readonly #table: Table;
  readonly #reading: InputOptions;
  readonly #counts: ReadonlyMap<CsvColumn, CellCounts>;

  constructor(columns: readonly CsvColumn[], table: Table, reading: InputOptions) {
    this.#table = table;
    this.#reading = reading;
    const others = columns.filter(({ isId }) => !isId);
    this.#counts = new Map(
      others.map((column) => [column, { numbers: 0, words: 0, hasMissing: false, hasCode: false }]),
    );
  }

  add({ file, line }: Place, record: JsonObject): void {
    for (const [{ name, type }, counts] of this.#counts) {
      const value = record.members.get(name);
      if (typeof value !== 'string') continue;
      const cell = value.trim();
      if (type.types.includes('number')) this.unread ??= `${file}:${line}: ${this.#explain(name, cell)}`;
      else if (MISSING.test(cell)) counts.hasMissing = true;
      else if (/^0\d+$/.test(cell)) counts.hasCode = true;
      else if (findDecimalMarks(splitMoney(cell).number).length > 0) counts.numbers++;
      else if (cell !== '') counts.words++;
    }
  }

  /** Returns the text columns that have mostly numbers. A job with `--numbers` has chosen, so it has none. */
  findColumns(): string[] {
    if (this.#reading.numbers !== undefined) return [];
    const numeric = [...this.#counts].filter(([, { numbers, words, hasCode }]) => numbers > words && !hasCode);
    return numeric.filter(([column, counts]) => !this.#isMeantAsText(column, counts)).map(([{ name }]) => name);
  }

  #isMeantAsText({ name, type }: CsvColumn, { words, hasMissing }: CellCounts): boolean {
    const schemas = propertiesOf(this.#table.schema).get(name) ?? [];
    // `table add --from` also suggests text for numbers with a word among them, and text or null for amounts like $12.
    const mayBeAmounts = type.allowsText === true && (words > 0 || hasMissing || type.empty === 'null');
    return schemas.flatMap(typesIn).includes('string') && !mayBeAmounts;
  }

  #explain(column: string, cell: string): string {
    const parsed = parseNumber(cell, this.#reading.decimal ?? 'unsure');
    const why = 'error' in parsed ? parsed.error : 'is in quotes';
    return `a projection would get ${shortened(JSON.stringify(cell), 80)} in the column ${column} as text, because it ${why}`;
  }
}
