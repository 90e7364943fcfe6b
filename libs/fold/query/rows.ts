import { Fault, compareUtf8 } from '@tidemark/kernel';
import { quoteJson } from '@tidemark/wire';
import { type Decimal, isLess } from '../totals/decimal.ts';
import { type Figures, ownCopy } from '../totals/total.ts';
import type { Key, Plan } from './plan.ts';

interface Row {
  readonly keys: readonly Key[];
  readonly windowMs: number;
  readonly figures: Figures;
  /** The values of each field of `distinct`. Counts of groups cannot be added, so they stay sets to the end. */
  readonly values: readonly Set<string>[];
}

const ROWS_MAX = 100_000;
/** Estimates of memory, with the share of the response. */
const BYTES = { row: 400, result: 120, set: 200, value: 60, character: 2 };

export const ASK_FOR_LESS = 'use a shorter range, a where, a longer window, or fewer fields in by and distinct';

/** Adds up groups into the rows of a query. `order` and `limit` apply only at the end. */
export class Rows {
  /** An estimate of the memory in use. */
  bytes = 0;
  readonly #plan: Plan;
  readonly #rows = new Map<string, Row>();

  constructor(plan: Plan) {
    this.#plan = plan;
    if (plan.keys.length === 0) this.#rowOf([], 0);
  }

  get hasMore(): boolean {
    return this.#rows.size > this.#plan.limit;
  }

  /** `group` has one key for each member of the total's `by`. Throws `invalid` at the row above the limit. */
  add(group: readonly Key[], figures: Figures, bodyLength: number): void {
    const { total, window, distinct } = this.#plan;
    const keys = this.#plan.keys.map((at) => group[at] ?? null);
    if (window !== null && window !== total.by[total.timeAt]!.periods) keys[0] = window.startOf(keys[0]!);
    const row = this.#rowOf(keys, bodyLength);
    total.merge(row.figures, figures);
    for (const [nth, at] of distinct.entries()) {
      const value = group[at] ?? null;
      if (value === null || row.values[nth]!.has(value)) continue;
      row.values[nth]!.add(ownCopy(value));
      this.bytes += BYTES.value + BYTES.character * value.length;
    }
  }

  /** The figures of all rows together, also of those that `limit` drops. */
  sum(): Figures {
    const sum = this.#plan.total.noFigures();
    for (const { figures } of this.#rows.values()) this.#plan.total.merge(sum, figures);
    return sum;
  }

  /** The tied fields of each row, also of those that `limit` drops. */
  tiedFields(): string[] {
    return [...this.#rows.values()].flatMap(({ figures }) => this.#plan.total.tiedFields(figures));
  }

  /** Each set of values that was told apart, with the position of its field in the total's `by`. */
  *valueSets(): Generator<readonly [number, ReadonlySet<Key>]> {
    const { keys, distinct } = this.#plan;
    const rows = [...this.#rows.values()];
    for (const [nth, at] of keys.entries()) yield [at, new Set(rows.map((row) => row.keys[nth] ?? null))];
    for (const [nth, at] of distinct.entries()) for (const { values } of rows) yield [at, values[nth]!];
  }

  /** The fields that every row has, such as `customer` and `sum.price`. */
  columns(): string[] {
    const { total, keys, distinct } = this.#plan;
    const measures = total.measures.map(({ operation, field }) => `${total.nameOf(operation)}.${field.text}`);
    const counts = distinct.map((at) => `${total.nameOf('distinct')}.${total.by[at]!.field!.text}`);
    return [...keys.map((at) => total.by[at]!.name), 'count', ...measures, ...counts];
  }

  /** The JSON of each row of the response. */
  *texts(): Generator<string> {
    const { total, keys, distinct, limit } = this.#plan;
    const sorted = [...this.#rows.values()].sort((a, b) => this.#compare(a, b));
    for (const row of sorted.slice(0, limit)) {
      const named = keys.map((at, nth) => `${quoteJson(total.by[at]!.name)}:${JSON.stringify(row.keys[nth])},`);
      const counts = distinct.map((at, nth) => [total.by[at]!.field!.text, row.values[nth]!.size] as const);
      const unknown = total.countsGaps ? '' : `,"${total.nameOf('missing')}":null`;
      yield `{${named.join('')}${total.figuresText(row.figures, total.section('distinct', counts))}${unknown}}`;
    }
  }

  #rowOf(keys: readonly Key[], bodyLength: number): Row {
    const { total, window, distinct } = this.#plan;
    const name = JSON.stringify(keys);
    const known = this.#rows.get(name);
    if (known !== undefined) return known;
    if (this.#rows.size === ROWS_MAX)
      throw new Fault('invalid', `the query has more than 100,000 rows before its limit: ${ASK_FOR_LESS}`);
    const windowMs = window === null ? 0 : Date.parse(keys[0]!);
    const row = { keys, windowMs, figures: total.noFigures(), values: distinct.map(() => new Set<string>()) };
    this.#rows.set(name, row);
    this.bytes += BYTES.row + BYTES.result * total.measures.length + BYTES.set * distinct.length;
    this.bytes += BYTES.character * (name.length + bodyLength);
    return row;
  }

  #compare(a: Row, b: Row): number {
    const { order } = this.#plan;
    const byAmount = (x: Decimal, y: Decimal) => order!.sign * (Number(isLess(y, x)) - Number(isLess(x, y)));
    let result = order === null ? 0 : nullsLast(columnOf(a, order.column), columnOf(b, order.column), byAmount);
    result ||= a.windowMs - b.windowMs;
    for (const [nth, key] of a.keys.entries()) result ||= nullsLast(key, b.keys[nth] ?? null, compareUtf8);
    return result;
  }
}

function columnOf({ figures: { count, results }, values }: Row, column: number): Decimal | null {
  if (column === 0) return { units: count, scale: 0 };
  if (column <= results.length) return results[column - 1] ?? null;
  return { units: BigInt(values[column - 1 - results.length]!.size), scale: 0 };
}

function nullsLast<Value>(a: Value | null, b: Value | null, compare: (a: Value, b: Value) => number): number {
  return a === null || b === null ? Number(a === null) - Number(b === null) : compare(a, b);
}
