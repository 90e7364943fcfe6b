import { JsonNumber, JsonObject, type JsonValue } from '@tidemark/wire';
import { Members } from './response-json.ts';

type Key = string | number | bigint | boolean | null;

/** Fields are spelled as in the table file. Each bound is the start of a period, and a date is read in its zone. */
export interface Query {
  readonly from?: string;
  /** Exclusive. */
  readonly to?: string;
  readonly arrivedFrom?: string;
  /** Exclusive. The rows are final once every event that arrived before it is folded. */
  readonly arrivedTo?: string;
  readonly window?: 'minute' | 'hour' | 'day' | 'month';
  readonly by?: readonly string[];
  readonly distinct?: readonly string[];
  readonly where?: Readonly<Record<string, Key | readonly Key[]>>;
  /** A result such as `count`, or `-sum.price` for descending order. */
  readonly order?: string;
  readonly limit?: number;
}

type Figures = Readonly<Record<string, string | null>>;

/** The window, the fields of `by`, and the results by field. Every number is a string with all its digits. */
export type QueryRow = { readonly count: string } & {
  readonly [Result in 'sum' | 'min' | 'max' | 'latest' | 'distinct' | 'unreadable']?: Figures;
} & Readonly<Record<string, string | null | Figures>>;

export interface QueryResult<Integer = bigint> {
  readonly rows: readonly QueryRow[];
  /** `limit` dropped rows. */
  readonly more: boolean;
  /** Matching events that the range or window left out because they have no time. */
  readonly undated: Integer;
  /** The rows have every event through this seq, and none above `lastSeq`. Both are null for a customer's token. */
  readonly foldedThrough: Integer | null;
  /** Also null for a partitioned table, whose `foldedThrough` is that of its old stream. */
  readonly lastSeq: Integer | null;
  /** Why the rows may be wrong or incomplete. Check it before you bill. */
  readonly warning?: string;
}

export const QUERY_OPTIONS = 'from to arrivedFrom arrivedTo window by distinct where order limit minSeq minOp signal';

export function parametersOf(query: Query): Record<string, string | number | undefined> {
  const { from, to, arrivedFrom, arrivedTo, window, by = [], distinct = [], where = {}, order, limit } = query;
  const conditions = Object.entries(where).map(([field, keys]) => [
    field,
    [keys].flat().map((key) => keyText(field, key)),
  ]);
  return {
    from,
    to,
    arrived_from: arrivedFrom,
    arrived_to: arrivedTo,
    window,
    by: String(by) || undefined,
    distinct: String(distinct) || undefined,
    where: JSON.stringify(Object.fromEntries(conditions)),
    order,
    limit,
  };
}

/** Groups match by text. In JSON, undefined would select all customers or the group null, and so would NaN. */
function keyText(field: string, key: Key): string | null {
  if (key === null) return null;
  const isExact = typeof key === 'number' && Math.abs(key) <= Number.MAX_SAFE_INTEGER;
  if (isExact || ['string', 'bigint', 'boolean'].includes(typeof key)) return String(key);
  throw new TypeError(`where.${field} must be a string, an exact number, a boolean, null or a list of them`);
}

export function resultIn(body: Uint8Array): QueryResult {
  const members = Members.of(body);
  const seq = (name: string) => (members.has(name) ? members.int64(name) : null);
  return {
    rows: members.list('rows').map((row) => withDigits(row.entries()) as QueryRow),
    more: members.truth('more'),
    undated: members.int64('undated'),
    foldedThrough: seq('folded_through'),
    lastSeq: seq('last_seq'),
  };
}

function withDigits(members: Iterable<[string, JsonValue]>): object {
  const entries = [...members].map(([name, value]) => {
    if (value instanceof JsonObject) return [name, withDigits(value.members)];
    return [name, value instanceof JsonNumber ? value.text : value];
  });
  return Object.fromEntries(entries);
}
