import { isDeepStrictEqual } from 'node:util';
import { amountOf, decimalText } from '@tidemark/fold/decimal';
import type { Total } from '@tidemark/fold/total';
import { recordMeets } from '@tidemark/views';
import { type RecordField, JsonNumber, jsonSpan, readJson } from '@tidemark/wire';
import { type DecimalNotation, findDecimalMarks, isAmbiguous, parseNumber } from '../input/csv/cells.ts';
import type { CsvColumn } from '../input/csv/columns.ts';
import type { InputEntry } from '../input/input.ts';
import { splitMoney } from '../input/money.ts';
import { describeValue, otherConditions } from './times.ts';

/** A field that totals measure, and what the file has had in it so far. */
interface AmountField {
  readonly field: RecordField;
  readonly totals: readonly Total[];
  readonly isId: boolean;
  /** Whether it is a CSV column of numbers. Other amounts stay text, which their schema may demand. */
  isNumeric: boolean;
  currency: string | null;
  /** With `--decimal comma`, an amount such as 3.50 and one such as 1,250. Together they make the option suspect. */
  withPoint?: string;
  ambiguous?: string;
}

/** An error is worded to continue a sentence about the value. */
type Parsed = { readonly plain: string } | { readonly error: string; readonly concernsFile: boolean };

/**
 * Rewrites the amounts of one file as plain decimals, which are the only texts that totals add. Texts that totals read
 * correctly and words such as `Included` stay as they are, so that their records remain duplicates of stored ones.
 */
export class Amounts {
  readonly #fields: readonly AmountField[];
  readonly #currencies: Map<string, string>;
  #decimal: DecimalNotation;

  /** `currencies` records the first currency of each field. All files of an import share it. */
  constructor(
    totals: readonly Total[],
    ids: readonly RecordField[],
    currencies: Map<string, string>,
    decimal: DecimalNotation = 'plain',
  ) {
    const uses = totals.flatMap((total) => total.measures.map(({ field }) => ({ total, field })));
    const usesByField = Map.groupBy(uses, ({ field }) => JSON.stringify(field.path));
    this.#fields = Array.from(usesByField.values(), (group) => {
      const { field } = group[0]!;
      const isId = ids.some(({ path }) => isDeepStrictEqual(path, field.path));
      return { field, totals: group.map(({ total }) => total), isId, isNumeric: false, currency: null };
    });
    this.#currencies = currencies;
    this.#decimal = decimal;
  }

  get columnNames(): string[] {
    return this.#fields.flatMap(({ field: { path } }) => (path.length === 1 ? path : []));
  }

  /** Call this with the header of a CSV file. */
  useColumns(columns: readonly CsvColumn[], decimal: DecimalNotation): void {
    this.#decimal = decimal;
    for (const amount of this.#fields) {
      const column = columns.find(({ name }) => isDeepStrictEqual([name], amount.field.path));
      amount.isNumeric = column?.type.types.includes('number') ?? false;
    }
  }

  rewrite(entry: InputEntry): InputEntry {
    if ('error' in entry) return entry;
    let { text } = entry;
    for (const amount of this.#fields) {
      const { field, totals } = amount;
      const span = jsonSpan(text, field.path);
      if (span === null || text[span.start] !== '"') continue;
      const value = JSON.parse(text.slice(span.start, span.end)) as string;
      const hasDigits = /\d/.test(value) || splitMoney(value).number === '0';
      if (!hasDigits || !totals.some((total) => isCounted(text, total, field))) continue;
      const parsed = this.#parse(amount, value);
      const { line } = entry;
      if ('error' in parsed) return { ...parsed, line, error: `${describeValue(field, value)}, which ${parsed.error}` };
      if (parsed.plain === value) continue;
      if (amount.isId) return { line, error: `${describeValue(field, value)}, ${PART_OF_ID}` };
      const json = amount.isNumeric ? parsed.plain : `"${parsed.plain}"`;
      text = text.slice(0, span.start) + json + text.slice(span.end);
    }
    return text === entry.text ? entry : { ...entry, text };
  }

  describeCurrencies(): string[] {
    return this.#fields.flatMap(({ field, currency }) =>
      currency === null ? [] : `the currency ${currency} is dropped from the amounts in ${JSON.stringify(field.text)}`,
    );
  }

  #parse(amount: AmountField, value: string): Parsed {
    if (this.#decimal === 'comma' && hasMixedMarks(amount, value)) {
      const what = `leaves the decimal mark unclear, with both ${amount.withPoint} and ${amount.ambiguous}`;
      return { error: `${what}: give --decimal point, or correct the file`, concernsFile: true };
    }
    if (this.#isReadable(amount, value)) return { plain: value };
    const { currency, number } = splitMoney(value);
    // €1.250 is ambiguous whatever the delimiter of the file is.
    const parsed = parseNumber(number, currency !== null && this.#decimal === 'plain' ? 'unsure' : this.#decimal);
    if ('error' in parsed) {
      const concernsFile = findDecimalMarks(number).length > 0;
      return { error: concernsFile ? parsed.error : `${parsed.error}: correct it`, concernsFile };
    }
    const earlier = this.#currencies.get(amount.field.text) ?? currency;
    if (currency !== null && currency !== earlier) {
      const what = `is in ${currency}, while earlier amounts are in ${earlier}`;
      return {
        error: `${what}: remove the signs, and let the total group by a field with the currency`,
        concernsFile: true,
      };
    }
    if (currency !== null) this.#currencies.set(amount.field.text, currency);
    amount.currency ??= currency;
    const decimal = amountOf(new JsonNumber(parsed.json));
    return decimal
      ? { plain: decimalText(decimal) }
      : { error: 'has too many digits: correct it', concernsFile: false };
  }

  /** Whether a total reads the text with the value that the file means. */
  #isReadable({ isNumeric }: AmountField, value: string): boolean {
    if (amountOf(value) === null) return false;
    if (this.#decimal === 'plain' || this.#decimal === 'point') return true;
    // The other cells of a numeric column are converted already, so `hasMixedMarks` does not see them.
    return isNumeric ? !value.includes('.') : !isAmbiguous(value);
  }
}

const PART_OF_ID = 'which cannot be rewritten because it is part of the id: write it like 1234.5, or choose another id';

function isCounted(text: string, total: Total, field: RecordField): boolean {
  return total.where.length === 0 || recordMeets(readJson(text), otherConditions(total, field));
}

/** Records what the value says about the decimal mark. */
function hasMixedMarks(amount: AmountField, value: string): boolean {
  const { number } = splitMoney(value);
  if (isAmbiguous(number.replace(',', '.'))) amount.ambiguous ??= number;
  else if (/^[+-]?\d*\.\d+$/.test(number)) amount.withPoint ??= number;
  else return false;
  return amount.ambiguous !== undefined && amount.withPoint !== undefined;
}
