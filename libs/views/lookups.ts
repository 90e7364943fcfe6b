import { createHash } from 'node:crypto';
import { JsonNumber } from '@tidemark/wire';
import { type Demand, demandsOf } from './conditions.ts';
import type { FieldIndex, Where } from './port.ts';
import { type Scalar, retyped } from './scalars.ts';

// What SQLite and Postgres ask their indexes. An index only spares a list the documents that cannot be meant, and
// selection.ts decides about the rest. So an index may find too much, but never too little: its keys are rounded
// numbers and the beginnings of texts, and a value that the database may read differently than Tidemark does, or an
// array, gets the key "unsure", which every look-up reads too.

/** How much of a text its key holds, in code points. An index entry is bounded. */
export const KEY_CHARACTERS = 120;

/** The keys from `from` to `to`, both inclusive, hold every value that meets the conditions on one field or member. */
export interface Lookup extends KeyRange {
  readonly index: FieldIndex;
  /** The name of the index in the database. */
  readonly name: string;
  /** The keys of the same values in the other type. They are read so that the list can warn of them. */
  readonly retyped: KeyRange | null;
}

export interface KeyRange {
  readonly from: Scalar;
  readonly to: Scalar;
  /** True if one value is asked for, so that the index has its documents in the order of their ids. */
  readonly isPoint: boolean;
}

/** Returns one lookup for each field or member that could have an index. */
export function lookupsOf(kind: string, where: Where): Lookup[] {
  return demandsOf(where).flatMap((demand) => {
    const index = { kind, field: demand.place.text };
    const range = rangeOf(demand);
    return range === null ? [] : [{ index, name: nameOf(index), ...range, retyped: retypedRange(demand, range) }];
  });
}

function rangeOf({ tests }: Demand): KeyRange | null {
  const boundOf = (...names: string[]) => tests.find(({ test }) => names.includes(test))?.bound ?? null;
  const point = boundOf('eq');
  if (point !== null) return { from: cut(point), to: cut(point), isPoint: true };
  const [from, to] = [boundOf('gt', 'gte'), boundOf('lt', 'lte')];
  const either = from ?? to;
  if (either === null) return null;
  const [lowest, highest] = endsOfType(either);
  return { from: cut(from ?? lowest), to: cut(to ?? highest), isPoint: false };
}

function retypedRange({ tests }: Demand, { from, isPoint }: KeyRange): KeyRange | null {
  const other = retyped(isPoint ? from : tests[0]!.bound);
  if (other === null) return null;
  if (isPoint) return { from: cut(other), to: cut(other), isPoint };
  const [lowest, highest] = from instanceof JsonNumber ? ['-', ':'] : endsOfType(other);
  return { from: lowest, to: highest, isPoint };
}

/** What a lookup reads besides the unsure keys. */
export const rangesOf = (lookup: Lookup): KeyRange[] => (lookup.retyped ? [lookup, lookup.retyped] : [lookup]);

function cut(value: Scalar): Scalar {
  return typeof value === 'string' ? [...value].slice(0, KEY_CHARACTERS).join('') : value;
}

function endsOfType(value: Scalar): readonly [Scalar, Scalar] {
  if (typeof value === 'string') return ['', '\u{10ffff}'.repeat(KEY_CHARACTERS)];
  return typeof value === 'boolean' ? [false, true] : [new JsonNumber('-1e999'), new JsonNumber('1e999')];
}

/** The cells that an index finds are counted up to here. */
export const COUNTED_MAX = 10_000;

/** Whether it is worth counting what the look-ups find. */
export const needCounting = (lookups: readonly Lookup[]): boolean =>
  lookups.length > 1 || lookups.some(({ isPoint }) => !isPoint);

/**
 * The look-up that finds the fewest cells. A wide range is left out: all of it would be sorted for each page, while a
 * scan soon finds enough.
 */
export function narrowest(lookups: readonly Lookup[], counts: readonly number[]): Lookup | undefined {
  const counted = lookups.map((lookup, nth) => ({ lookup, count: counts[nth]! }));
  const usable = counted.filter(({ lookup, count }) => lookup.isPoint || count < COUNTED_MAX);
  return usable.sort((a, b) => a.count - b.count)[0]?.lookup;
}

/** Documents that an index finds at once. */
export const FOUND_MAX = 100;

export const INDEX_PREFIX = 'view_keys_';

/**
 * Returns the indexes by their names in the database. SQL text ends at a NUL and cannot hold a lone surrogate, so such
 * fields get no index.
 */
export function byName(indexes: readonly FieldIndex[]): ReadonlyMap<string, FieldIndex> {
  const isNameable = (name: string) => name.isWellFormed() && !name.includes('\0');
  const nameable = indexes.filter(({ kind, field }) => isNameable(kind) && isNameable(field));
  return new Map(nameable.map((index) => [nameOf(index), index]));
}

/** A query must repeat the expression of its index, so another expression needs another prefix. */
function nameOf(index: FieldIndex): string {
  return INDEX_PREFIX + digestOf(index);
}

/** Names in SQL are limited to 63 bytes. */
export function digestOf({ kind, field }: FieldIndex): string {
  const hash = createHash('sha256').update(JSON.stringify([kind, field]));
  return hash.digest('hex').slice(0, 16);
}
