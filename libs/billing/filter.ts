// The `--where` of an invoice, as JSON text. Undefined matches every event.
import { isDeepStrictEqual } from 'node:util';
import { type Key, conditionsOf } from '@tidemark/fold/plan';
import { asFault } from '@tidemark/kernel';
import { BillingError } from './error.ts';

export type Filter = string | undefined;

/** The allowed values of each field. */
export function parseFilter(where: Filter): Map<string, Set<Key>> {
  try {
    return new Map(conditionsOf(where).map(([field, values]) => [field, new Set(values)]));
  } catch (error) {
    throw new BillingError('usage', `--${asFault(error).message}`);
  }
}

/** White space and the order of fields and values make no difference. */
export const isSameFilter = (a: Filter, b: Filter): boolean => isDeepStrictEqual(parseFilter(a), parseFilter(b));

/** Returns the filter for the events that match both, or null if no event can. */
export function intersectFilters(a: Filter, b: Filter): string | null {
  const first = parseFilter(a);
  const both = [...new Map([...first, ...parseFilter(b)])].map(([field, values]) => {
    const common = [...values].filter((value) => first.get(field)?.has(value) ?? true);
    return [field, common] as const;
  });
  return both.some(([, values]) => values.length === 0) ? null : JSON.stringify(Object.fromEntries(both));
}
