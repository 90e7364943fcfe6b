// Each period keeps the filter that it was billed with. When the filter changes, usage can fall between the two: that
// of a dropped customer in the new period, and that of an added customer in earlier ones.
import type { GroupKey } from '@tidemark/fold/plan';
import { unlessRefused } from './error.ts';
import type { InvoiceQuery } from './file.ts';
import { type Conditions, covers, type InvoiceFilter, parseFilter, widenFilters } from './filter.ts';
import type { RunQuery } from './result.ts';
import { countIn, readQueryRows } from './rows.ts';

/** A longer filter might not fit in a request. It only saves work, so the query can do without it. */
const WHERE_CHARS_MAX = 2000;

/**
 * Counts the events of a period that its own filter leaves out, but that one of the `others` selects. Returns null if
 * the total cannot count them.
 */
export async function countLeftOut(
  run: RunQuery,
  { from, to, where }: InvoiceQuery,
  others: readonly InvoiceFilter[],
): Promise<bigint | null> {
  const own = parseFilter(where);
  const wider = [...new Set(others)].map(parseFilter).filter((other) => !covers(own, other));
  if (wider.length === 0) return 0n;

  const fields = [...new Set([own, ...wider].flatMap((conditions) => [...conditions.keys()]))];
  const anyWider = widenFilters(wider);
  const query = { from, to, by: fields.join(), where: anyWider.length > WHERE_CHARS_MAX ? undefined : anyWider };
  const result = await unlessRefused(run(query));
  if (result === null) return null;
  const matches = (conditions: Conditions, keys: readonly GroupKey[]): boolean =>
    fields.every((field, at) => conditions.get(field)?.has(keys[at] ?? null) ?? true);
  const isLeftOut = (keys: readonly GroupKey[]): boolean =>
    !matches(own, keys) && wider.some((other) => matches(other, keys));
  return countIn(readQueryRows('', result).filter(({ keys }) => isLeftOut(keys)));
}
