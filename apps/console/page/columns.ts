import { compare, decimalOf } from './decimal.ts';
import { membersOf, plainText, typeOf } from './text.ts';

/** The names that lead to a member, from the outside in. */
export type Member = readonly string[];

export type Field = readonly [member: Member, value: unknown];

export const COLUMNS_MAX = 30;

/** What a document says: the record of an event or a total, whose only field is `body`, or else its fields. */
export function recordOf(fields: object): unknown {
  const body = valueAt(fields, ['body']);
  return Object.keys(fields).length === 1 && typeOf(body) === 'object' ? body : fields;
}

/** Undefined if the record lacks it. */
export const valueAt = (record: unknown, member: Member): unknown =>
  member.reduce<unknown>(
    (value, name) =>
      typeOf(value) === 'object' && Object.hasOwn(value as object, name)
        ? (value as Record<string, unknown>)[name]
        : undefined,
    record,
  );

/** Returns the JSON pointer by which a filter names the member. */
export const pointerOf = (member: Member): string =>
  member.map((name) => `/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`).join('');

/** Lists the strings, numbers and booleans outside of arrays, which a filter can compare exactly. */
export function listFields(value: unknown, member: Member): Field[] {
  const type = typeOf(value);
  if (type === 'object') return membersOf(value).flatMap(([name, inner]) => listFields(inner, [...member, name]));
  return type === 'array' || type === 'null' ? [] : [[member, value]];
}

/**
 * The members of the records, in the order in which they first occur. A member that is always an object is replaced by
 * its own members, as long as there is room for them. `omitted` counts those that have no column.
 */
export function columnsOf(records: readonly unknown[]): { members: Member[]; omitted: number } {
  const names = namesOf(records);
  let room = COLUMNS_MAX - names.length;
  const members = names.slice(0, COLUMNS_MAX).flatMap((name): Member[] => {
    const values = records.map((record) => valueAt(record, [name])).filter((value) => value !== undefined);
    const inner = values.every((value) => typeOf(value) === 'object') ? namesOf(values) : [];
    if (inner.length === 0 || inner.length - 1 > room) return [[name]];
    room -= inner.length - 1;
    return inner.map((innerName) => [name, innerName]);
  });
  return { members, omitted: Math.max(0, names.length - COLUMNS_MAX) };
}

const namesOf = (objects: readonly unknown[]): string[] => [
  ...new Set(objects.flatMap((object) => membersOf(object).map(([name]) => name))),
];

const words = new Intl.Collator('en', { numeric: true });

/**
 * Sorts rows by a value. Numbers and numeric texts come first, by their exact value, then other values, then missing
 * ones.
 */
export function sorted<Row>(rows: readonly Row[], valueOf: (row: Row) => unknown, sign: 1 | -1): Row[] {
  const keyed = rows.map((row) => {
    const value = valueOf(row) ?? null;
    const text = plainText(value);
    const number = decimalOf(text);
    return { row, text, number, rank: value === null ? 2 : number === null ? 1 : 0 };
  });
  keyed.sort(
    (a, b) =>
      a.rank - b.rank || sign * (a.number && b.number ? compare(a.number, b.number) : words.compare(a.text, b.text)),
  );
  return keyed.map(({ row }) => row);
}
