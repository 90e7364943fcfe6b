// The arithmetic of invoices (INV-1). A row has its period, whether it is an adjustment, the fields of `by`, `count`,
// and then its figures in sections such as `sum`.
import { type Decimal, decimalOf, decimalText, minus, plus } from '@tidemark/fold/decimal';
import { JsonNumber, JsonObject, type JsonValue, readJson, writeJson } from '@tidemark/wire';
import type { Result } from '../query/request.ts';

/** Such as the `sum` of `price`. */
export interface Figure {
  readonly section: string;
  readonly field: string;
  /** It is the same in every total, although a section gets a `_` where a grouped field has its name. */
  readonly id: string;
}

/** One group's usage in a period. `amounts` has `count`, and the figures by their ids, except those that are null. */
interface Usage {
  readonly keys: readonly JsonValue[];
  readonly amounts: Map<string, Decimal>;
}

const COUNT = 'count';
/** The columns that an invoice has before those of its query. */
const OWN_COLUMNS = ['period', 'adjustment'];
const ZERO: Decimal = { units: 0n, scale: 0 };

export const periodOf = ({ members }: JsonObject): string => String(members.values().next().value);

/** The columns of an invoice with this result. The counts of `missing` and `unreadable` values are not billed. */
export function findColumns({ rows: [row], body }: Result): string[] {
  const columns = row === undefined ? (body.columns ?? []) : listColumns(row);
  const freeName = (name: string): string => (columns.includes(name) ? freeName(`_${name}`) : name);
  return [...OWN_COLUMNS.map(freeName), ...columns];
}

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

/** Turns the rows of a query into those of the invoice's own period. */
export function buildOwnRows(period: string, columns: readonly string[], rows: readonly JsonObject[]): JsonObject[] {
  const build = rowBuilder(period, false, columns);
  return rows.map((row) => build(readUsage(row, 0)));
}

/** Returns a row for each group whose `current` usage differs from the sum of its `billed` rows. */
export function buildAdjustments(
  period: string,
  columns: readonly string[],
  current: readonly JsonObject[],
  billed: readonly string[],
): JsonObject[] {
  const ids = [COUNT, ...parseFigures(columns).map(({ id }) => id)];
  const differences = new Map<string, Usage>();
  const apply = (operation: typeof plus, { keys, amounts }: Usage): void => {
    const group = writeJson([...keys]);
    const difference = differences.get(group) ?? { keys, amounts: new Map<string, Decimal>() };
    for (const id of ids)
      difference.amounts.set(id, operation(difference.amounts.get(id) ?? ZERO, amounts.get(id) ?? ZERO));
    differences.set(group, difference);
  };
  for (const row of current) apply(plus, readUsage(row, 0));
  for (const text of billed) apply(minus, readUsage(readJson(text) as JsonObject, OWN_COLUMNS.length));
  const hasChanged = ({ amounts }: Usage): boolean => [...amounts.values()].some(({ units }) => units !== 0n);
  return [...differences.values()].filter(hasChanged).map(rowBuilder(period, true, columns));
}

/** Adds up the counts and sums of an invoice's rows, as in `count 2, sum.price 6.10`. */
export function describeSums(rows: readonly JsonObject[]): string {
  const sums = new Map<string, Decimal>();
  for (const row of rows)
    for (const [id, amount] of readUsage(row, OWN_COLUMNS.length).amounts)
      if (id === COUNT || id.startsWith('sum.')) sums.set(id, plus(sums.get(id) ?? ZERO, amount));
  return Array.from(sums, ([id, sum]) => `${id} ${decimalText(sum)}`).join(', ');
}

const figureId = (column: string): string => column.replace(/^_+/, '');

function listColumns({ members }: JsonObject): string[] {
  const countAt = [...members.keys()].indexOf(COUNT);
  return [...members].flatMap(([name, value], at) => {
    if (at <= countAt) return name;
    if (!(value instanceof JsonObject) || /^_*(missing|unreadable)$/.test(name)) return [];
    return Array.from(value.members.keys(), (field) => `${name}.${field}`);
  });
}

/** `keysAt` is the position of the first field of `by`. */
function readUsage({ members }: JsonObject, keysAt: number): Usage {
  const keys = [...members.values()].slice(keysAt, [...members.keys()].indexOf(COUNT));
  const amounts = new Map<string, Decimal>();
  const read = (id: string, value: JsonValue | undefined): void => {
    if (value instanceof JsonNumber) amounts.set(id, decimalOf(value.text));
  };
  read(COUNT, members.get(COUNT));
  for (const [name, section] of members)
    if (section instanceof JsonObject)
      for (const [field, value] of section.members) read(figureId(`${name}.${field}`), value);
  return { keys, amounts };
}

function rowBuilder(period: string, isAdjustment: boolean, columns: readonly string[]): (usage: Usage) => JsonObject {
  const leadingNames = columns.slice(0, columns.indexOf(COUNT) + 1);
  const sections = Map.groupBy(parseFigures(columns), ({ section }) => section);
  return ({ keys, amounts }) => {
    const valueOf = (id: string): JsonValue => {
      const amount = amounts.get(id);
      return amount === undefined ? null : new JsonNumber(decimalText(amount));
    };
    const leading = [period, isAdjustment, ...keys, valueOf(COUNT)];
    const members = new Map(leadingNames.map((name, at) => [name, leading[at] ?? null]));
    for (const [section, figures] of sections)
      members.set(section, new JsonObject(new Map(figures.map(({ field, id }) => [field, valueOf(id)]))));
    return new JsonObject(members);
  };
}
