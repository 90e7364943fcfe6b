// What has happened to the billed total between two invoices.
import { isDeepStrictEqual } from 'node:util';
import { parseDefinition } from './definition.ts';
import type { InvoiceHeader } from './file.ts';
import type { Warning } from './result.ts';

/** Names a change that can alter earlier periods, or returns null. */
export function describeChange(header: InvoiceHeader, last: InvoiceHeader): string | null {
  const { query, definition } = header;
  if (query.total !== last.query.total) return `the total changed from ${last.query.total} to ${query.total}`;
  if (hasOtherVoids(header, last)) return "the table's voids changed";
  // Without both definitions, only the revision of the whole table can tell.
  const isChanged = hasOtherDefinition(header, last) ?? definition.revision !== last.definition.revision;
  return isChanged ? `the totals changed to revision ${definition.revision}` : null;
}

/**
 * Whether flawed events that the last invoice counted may have left the total. Their saved counts would then hide as
 * many new ones. `unstored` has the warnings about what is new outside the log.
 */
export function areCountsOutdated(header: InvoiceHeader, last: InvoiceHeader, unstored: readonly Warning[]): boolean {
  const isOtherTotal = hasOtherDefinition(header, last) ?? header.query.total !== last.query.total;
  return isOtherTotal || mayHaveLostEvents(header, last, unstored);
}

/** Whether an erasure, a void or a restore may have removed events since the last invoice. */
export function mayHaveLostEvents(header: InvoiceHeader, last: InvoiceHeader, unstored: readonly Warning[]): boolean {
  return (
    header.accepted.erased_through !== last.accepted.erased_through ||
    hasOtherVoids(header, last) ||
    unstored.some(({ cause }) => cause === 'restores')
  );
}

/** Whether the billed total selects other events. Returns false if 0.5.0 saved one of the invoices. */
export function hasOtherWhere({ definition: a }: InvoiceHeader, { definition: b }: InvoiceHeader): boolean {
  if (a.total === undefined || b.total === undefined) return false;
  return parseDefinition(a.total).where !== parseDefinition(b.total).where;
}

const hasOtherVoids = (a: InvoiceHeader, b: InvoiceHeader): boolean =>
  !isDeepStrictEqual(a.definition.void, b.definition.void);

/** Returns null if 0.5.0 saved one of the invoices. */
function hasOtherDefinition({ definition: a }: InvoiceHeader, { definition: b }: InvoiceHeader): boolean | null {
  return a.total === undefined || b.total === undefined ? null : a.total !== b.total;
}
