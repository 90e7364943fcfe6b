import { AGGREGATES, type Measured } from '@tidemark/tables/aggregates';
import { csvText, looksLikeFormula } from '@tidemark/wire/csv';
import type { QueryRow } from '@tidemark/wire/responses';
import { valueAt } from './columns.ts';
import { type Decimal, add, decimalOf, higher, lower } from './decimal.ts';
import { jsonText, membersOf, typeOf } from './text.ts';

export interface PeriodRule {
  readonly field?: string;
  readonly every: keyof typeof PERIODS;
  readonly zone?: string;
}

/** The rule of a total, as it stands in its table's file. */
export interface TotalRule extends Measured<string> {
  readonly by?: readonly (string | PeriodRule)[];
  readonly where?: unknown;
}

export type Row = QueryRow<unknown>;

const DAY_MS = 86_400_000;

/** `chars` is how many characters of `2026-03-29 14:05` name such a period. A table's page shows `recentDays`. */
export const PERIODS = {
  minute: { ms: 60_000, chars: 16, recentDays: 1 },
  hour: { ms: 3_600_000, chars: 16, recentDays: 7 },
  day: { ms: DAY_MS, chars: 10, recentDays: 60 },
  month: { ms: 30 * DAY_MS, chars: 7, recentDays: 730 },
};

/** The period that ranges and windows refer to. */
export function periodOf({ by = [] }: TotalRule): PeriodRule | undefined {
  const periods = by.filter((grouping) => typeof grouping !== 'string');
  return periods.find(({ field }) => field !== undefined) ?? periods[0];
}

export const fieldsOf = ({ by = [] }: TotalRule): string[] => by.filter((grouping) => typeof grouping === 'string');

export function recentFrom({ every }: PeriodRule, nowMs: number): string {
  const date = new Date(nowMs - PERIODS[every].recentDays * DAY_MS).toISOString();
  return every === 'month' ? `${date.slice(0, 7)}-01` : date.slice(0, 10);
}

/**
 * Returns the first day of the last two months that have one of these days, so that the explorer's top list is read
 * from the rollup by month. Days in the future do not count, since misdated events would hide the real usage.
 */
export function startOfLastTwoMonths(days: readonly Row[], nowMs: number): string | undefined {
  const starts = days.flatMap((row) => keysOf(row)[0] ?? []).filter((start) => Date.parse(start) <= nowMs);
  const months = [...new Set(starts.map((start) => `${start.slice(0, 7)}-01`))];
  return months.at(-2) ?? months[0];
}

export const PERIODS_MAX = 400;

/**
 * Selects the newest periods for a chart. At an end that the range leaves open, a misdated event must not stretch the
 * axis: periods in the future are left out, and so are those long before the last one.
 */
export function selectDrawn<Period extends { readonly startMs: number }>(
  periods: readonly Period[],
  every: PeriodRule['every'],
  range: { readonly from?: string | undefined; readonly to?: string | undefined },
  nowMs: number,
): Period[] {
  const begun = periods.filter(({ startMs }) => startMs <= nowMs + DAY_MS);
  const newest = (range.to || begun.length === 0 ? periods : begun).slice(-PERIODS_MAX);
  const fromMs = range.from ? -Infinity : (newest.at(-1)?.startMs ?? 0) - PERIODS_MAX * PERIODS[every].ms;
  return newest.filter(({ startMs }) => startMs > fromMs);
}

/** The range of the current month in a zone, or of one that is `monthsAgo` earlier. Its end is excluded. */
export function monthRange(timeZone: string, nowMs: number, monthsAgo: number): { from: string; to: string } {
  const now = (part: 'year' | 'month') =>
    Number(new Date(nowMs).toLocaleString('en-US', { timeZone, [part]: 'numeric' }));
  const firstDay = (month: number) => new Date(Date.UTC(now('year'), month - 1)).toISOString().slice(0, 10);
  const month = now('month') - monthsAgo;
  return { from: firstDay(month), to: firstDay(month + 1) };
}

/** The results of a total as `order` names them, the sums first. */
export function measuresOf(rule: TotalRule): string[] {
  const results = AGGREGATES.flatMap((operation) => (rule[operation] ?? []).map((field) => `${operation}.${field}`));
  return results.toSpliced(rule.sum?.length ?? 0, 0, 'count');
}

/** The cells of a row by column, such as `customer`, `count` and `sum.price`. */
function cellsOf(row: Row): [string, unknown][] {
  return membersOf(row).flatMap(([name, value]): [string, unknown][] => {
    if (typeOf(value) !== 'object') return [[name, value]];
    return membersOf(value).map(([field, result]) => [`${name.replace(/^_+/, '')}.${field}`, result]);
  });
}

export const valueOf = (row: Row, column: string): unknown => new Map(cellsOf(row)).get(column) ?? null;

/** Null if no event of the row has the amount. */
export const amountOf = (row: Row, measure: string): Decimal | null => decimalOf(jsonText(valueOf(row, measure)));

/** The result of all rows together, which must be in the order of their windows. Null if none has the amount. */
export function combineRows(rows: readonly Row[], measure: string): Decimal | null {
  const amounts = rows.flatMap((row) => amountOf(row, measure) ?? []);
  if (amounts.length === 0 || measure.startsWith('latest.')) return amounts.at(-1) ?? null;
  if (measure.startsWith('min.')) return amounts.reduce(lower);
  if (measure.startsWith('max.')) return amounts.reduce(higher);
  return amounts.reduce(add);
}

/** The window or the values of `by`, which come before the count. */
export function keysOf(row: Row): (string | null)[] {
  const names = Object.keys(row);
  return names.slice(0, names.indexOf('count')).map((name) => valueAt(row, [name]) as string | null);
}

export function csvOf(rows: readonly Row[]): { text: string; escapedCells: number } {
  const cells = rows.map((row) => new Map(cellsOf(row)));
  const names = [...new Set(cells.flatMap((row) => [...row.keys()]))];
  const cellOf = (value: unknown = null) =>
    typeof value === 'string' ? csvText(value) : value === null ? '' : jsonText(value);
  const lines = [names, ...cells.map((row) => names.map((name) => row.get(name)))];
  const escapedCells = lines.flat().filter((value) => typeof value === 'string' && looksLikeFormula(value)).length;
  const text = lines.map((line) => `${line.map((value) => cellOf(value)).join()}\r\n`).join('');
  return { text, escapedCells };
}
