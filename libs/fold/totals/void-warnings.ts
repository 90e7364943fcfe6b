import type { VoidRule } from '@tidemark/tables';
import { parseWhere } from '@tidemark/views';
import type { QueryWarning } from '@tidemark/wire';

/** A warning is a header, which proxies limit. */
const ENTRIES_MAX = 3;
const FIELDS_LENGTH_MAX = 100;

/**
 * Names void entries by their fields and the end of their range. It leaves out the values, which may name a person,
 * because the text reaches logs and the errors that customers see.
 */
export function describeVoids(entries: readonly VoidRule[]): string {
  const named = entries.slice(0, ENTRIES_MAX).map(({ where, arrivedTo }) => {
    const fields = new Set(parseWhere(where).map(({ field }) => JSON.stringify(field)));
    return `on ${[...fields].join(', ').slice(0, FIELDS_LENGTH_MAX).toWellFormed()} until ${arrivedTo}`;
  });
  if (entries.length > ENTRIES_MAX) named.push(`${entries.length - ENTRIES_MAX} more`);
  return `the void ${entries.length === 1 ? 'entry' : 'entries'} ${named.join(' and ')}`;
}

/** Returns one warning for all entries whose range has not ended, since they also void new and correct events. */
export function futureVoidWarnings(entries: readonly VoidRule[], nowMs: number): QueryWarning[] {
  const open = entries.filter(({ arrivedTo }) => Date.parse(arrivedTo) > nowMs);
  if (open.length === 0) return [];
  const what = `new events are voided too, by ${describeVoids(open)}`;
  const fix = 'set "arrived_to" to a time in the past and raise "revision", or if ops were deleted, use a new table';
  return [{ cause: 'definition', count: BigInt(open.length), message: `${what}: ${fix}` }];
}
