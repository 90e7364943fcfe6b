// The rows of an invoice, and their arithmetic (INV-1).
import { type Decimal, decimalOf, decimalText, minus, plus } from '@tidemark/fold/decimal';
import type { GroupKey } from '@tidemark/fold/plan';
import { JsonNumber, JsonObject, type JsonValue } from '@tidemark/wire';
import type { UsageResult } from './result.ts';

/** One group's usage in a period, or a difference to what was billed for it. */
export interface InvoiceRow {
  /** The label of the period. */
  readonly period: string;
  /** The values of the fields of `by`. */
  readonly keys: readonly GroupKey[];
  /**
   * Decimal text for `count` and for each figure, by its id. A figure is null if no event has it, and absent if the
   * period is not billed for it.
   */
  readonly amounts: Readonly<Record<string, string | null>>;
}

/** Such as the `sum` of `price`. */
export interface Figure {
  readonly section: string;
  readonly field: string;
  /** It is the same in every total, although a section gets a `_` where a grouped field has its name. */
  readonly id: string;
}

const COUNT = 'count';
/** The columns that an invoice has before those of its query. */
const OWN_COLUMNS = ['period', 'adjustment'];
const ZERO: Decimal = { units: 0n, scale: 0 };

/**
 * The columns of an invoice with this result: its own two, the fields of `by`, `count`, and the figures. The counts of
 * `missing` and `unreadable` values are not billed.
 */
export function findColumns({ rows: [row], body }: UsageResult): string[] {
  const columns = row === undefined ? (body.columns ?? []) : listColumns(row);
  // A grouped field keeps its name, so the invoice's own column becomes `_period` or `_adjustment`.
  const freeName = (name: string): string => (columns.includes(name) ? freeName(`_${name}`) : name);
  return [...OWN_COLUMNS.map(freeName), ...columns];
}

export const keyColumnsOf = (columns: readonly string[]): string[] =>
  columns.slice(OWN_COLUMNS.length, columns.indexOf(COUNT));

export function parseFigures(columns: readonly string[]): Figure[] {
  return columns.slice(columns.indexOf(COUNT) + 1).map((column) => {
    const dot = column.indexOf('.');
    return { section: column.slice(0, dot), field: column.slice(dot + 1), id: figureId(column) };
  });
}

/** The columns in which a period is adjusted: the current ones, without figures that its own invoice lacks. */
export function commonColumns(current: readonly string[], billed: readonly string[]): string[] {
  const billedIds = parseFigures(billed).map(({ id }) => id);
  return current.filter((column, at) => at <= current.indexOf(COUNT) || billedIds.includes(figureId(column)));
}

export function countIn(rows: readonly InvoiceRow[]): bigint {
  return rows.reduce((sum, { amounts }) => sum + BigInt(amounts[COUNT] ?? 0), 0n);
}

/** Returns a row for each group whose `current` usage differs from the sum of its `billed` rows. */
export function buildAdjustments(
  columns: readonly string[],
  current: readonly InvoiceRow[],
  billed: readonly InvoiceRow[],
): InvoiceRow[] {
  const ids = [COUNT, ...parseFigures(columns).map(({ id }) => id)];
  const differences = new Map<string, { row: InvoiceRow; amounts: Decimal[] }>();
  const apply = (operation: typeof plus, row: InvoiceRow): void => {
    const group = JSON.stringify(row.keys);
    const before = differences.get(group)?.amounts;
    const amounts = ids.map((id, at) => operation(before?.[at] ?? ZERO, parseAmount(row.amounts[id])));
    differences.set(group, { row, amounts });
  };
  for (const row of current) apply(plus, row);
  for (const row of billed) apply(minus, row);
  return [...differences.values()]
    .filter(({ amounts }) => amounts.some(({ units }) => units !== 0n))
    .map(({ row, amounts }) => ({
      ...row,
      amounts: Object.fromEntries(ids.map((id, at) => [id, decimalText(amounts[at] ?? ZERO)])),
    }));
}

/** Adds up the counts and sums of rows, as in `count 2, sum.price 6.10`. */
export function describeSums(rows: readonly InvoiceRow[]): string {
  const sums = new Map<string, Decimal>();
  for (const { amounts } of rows)
    for (const [id, amount] of Object.entries(amounts))
      if (id === COUNT || id.startsWith('sum.')) sums.set(id, plus(sums.get(id) ?? ZERO, parseAmount(amount)));
  return Array.from(sums, ([id, sum]) => `${id} ${decimalText(sum)}`).join(', ');
}

/** Converts the rows of a query for the period. */
export function readQueryRows(period: string, result: UsageResult): InvoiceRow[] {
  const read = rowReader(findColumns(result), period);
  return result.rows.map(read);
}

/** Returns a function that converts a saved row, or with `period` the row of a query. */
export function rowReader(columns: readonly string[], period?: string): (row: JsonObject) => InvoiceRow {
  const [periodColumn = ''] = columns;
  const keyColumns = keyColumnsOf(columns);
  const figures = parseFigures(columns);
  return ({ members }) => {
    const amounts: Record<string, string | null> = { [COUNT]: readAmount(members.get(COUNT)) };
    for (const { section, field, id } of figures) {
      const values = members.get(section);
      if (values instanceof JsonObject && values.members.has(field))
        amounts[id] = readAmount(values.members.get(field));
    }
    const keys = keyColumns.map((name) => members.get(name) as GroupKey);
    return { period: period ?? String(members.get(periodColumn)), keys, amounts };
  };
}

/** Returns a function that converts a row to its JSON. Rows of another period than `ownPeriod` are adjustments. */
export function rowWriter(columns: readonly string[], ownPeriod: string): (row: InvoiceRow) => JsonObject {
  const leadingNames = columns.slice(0, columns.indexOf(COUNT) + 1);
  const sections = Map.groupBy(parseFigures(columns), ({ section }) => section);
  return ({ period, keys, amounts }) => {
    const valueOf = (id: string): JsonValue => {
      const amount = amounts[id] ?? null;
      return amount === null ? null : new JsonNumber(decimalText(decimalOf(amount)));
    };
    const leading = [period, period !== ownPeriod, ...keys, valueOf(COUNT)];
    const members = new Map(leadingNames.map((name, at) => [name, leading[at] ?? null]));
    for (const [section, figures] of sections) {
      const values = figures.filter(({ id }) => id in amounts).map(({ field, id }) => [field, valueOf(id)] as const);
      if (values.length > 0) members.set(section, new JsonObject(new Map(values)));
    }
    return new JsonObject(members);
  };
}

const figureId = (column: string): string => column.replace(/^_+/, '');
const readAmount = (value: JsonValue | undefined): string | null => (value instanceof JsonNumber ? value.text : null);
const parseAmount = (text: string | null | undefined): Decimal => (text ? decimalOf(text) : ZERO);

function listColumns({ members }: JsonObject): string[] {
  const countAt = [...members.keys()].indexOf(COUNT);
  return [...members].flatMap(([name, value], at) => {
    if (at <= countAt) return name;
    if (!(value instanceof JsonObject) || /^_*(missing|unreadable)$/.test(name)) return [];
    return Array.from(value.members.keys(), (field) => `${name}.${field}`);
  });
}
