// The `--where` of an invoice, as JSON text. Undefined matches every event.
import { isDeepStrictEqual } from 'node:util';
import { type GroupKey, conditionsOf } from '@tidemark/fold/plan';
import { asFault } from '@tidemark/kernel';
import { BillingError } from './error.ts';

export type InvoiceFilter = string | undefined;

/** The allowed values of each field. */
export type Conditions = ReadonlyMap<string, ReadonlySet<GroupKey>>;

export function parseFilter(where: InvoiceFilter): Map<string, Set<GroupKey>> {
  try {
    return new Map(conditionsOf(where).map(([field, values]) => [field, new Set(values)]));
  } catch (error) {
    throw new BillingError('usage', `--${asFault(error).message}`);
  }
}

export function writeFilter(conditions: Conditions): string {
  return JSON.stringify(Object.fromEntries(Array.from(conditions, ([field, values]) => [field, [...values]])));
}

/** Whether every event that matches `inner` also matches `outer`. */
export function covers(outer: Conditions, inner: Conditions): boolean {
  return [...outer].every(([field, allowed]) => {
    const values = inner.get(field);
    return values !== undefined && [...values].every((value) => allowed.has(value));
  });
}

/** Returns the narrowest filter that covers all of these. */
export function widenFilters(filters: readonly Conditions[]): string {
  const shared = [...(filters[0]?.keys() ?? [])].filter((field) => filters.every((filter) => filter.has(field)));
  const valuesOf = (field: string): Set<GroupKey> =>
    new Set(filters.flatMap((filter) => [...(filter.get(field) ?? [])]));
  return writeFilter(new Map(shared.map((field) => [field, valuesOf(field)])));
}

/** White space and the order of fields and values make no difference. */
export const isSameFilter = (a: InvoiceFilter, b: InvoiceFilter): boolean =>
  isDeepStrictEqual(parseFilter(a), parseFilter(b));

/** Returns the filter for the events that match both, or null if no event can. */
export function intersectFilters(a: InvoiceFilter, b: InvoiceFilter): string | null {
  const first = parseFilter(a);
  const both = [...new Map([...first, ...parseFilter(b)])].map(([field, values]) => {
    const common = [...values].filter((value) => first.get(field)?.has(value) ?? true);
    return [field, common] as const;
  });
  return both.some(([, values]) => values.length === 0) ? null : JSON.stringify(Object.fromEntries(both));
}
