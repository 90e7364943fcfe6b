import type { Document } from '@tidemark/views';
import { type GapReason, type JsonValue, memberField, readJson } from '@tidemark/wire';
import { type Placed, Total } from './total.ts';

/**
 * Counts, for all totals of an epoch, the events that a bill may overlook. It is itself a total, over one derived event
 * for each gap, so it is as exact as the others, and writes nothing while events are complete.
 */
export const GAPS = new Total({
  name: '(gaps)',
  where: null,
  by: ['total', 'reason', 'field'].map((name) => ({ kind: 'member', field: memberField(name) })),
  sum: [],
  min: [],
  max: [],
});

export const KEPT = 'kept';

/**
 * A total whose `where` matches nothing warns, unless the table is empty. The watermark cannot show that all events are
 * voided, so with a `void` list this row counts the others. It is no gap.
 */
export const placeKept = (total: string): Placed =>
  GAPS.place({ seq: 0n, record: gapRecord(total, KEPT, ''), arrivedAt: '' })!;

export function gapRecord(total: string, reason: GapReason | typeof KEPT, field: string): JsonValue {
  return readJson(JSON.stringify({ total, reason, field }));
}

/** Whether the document counts gaps of one of these totals. Those few rows stay when a total is removed. */
export function isGapOf(totals: readonly string[], { kind, id }: Pick<Document, 'kind' | 'id'>): boolean {
  return kind === GAPS.rule.name && totals.some((total) => id.startsWith(`[${JSON.stringify(total)},`));
}

/** Whether the document counts `unfiltered` events. 0.12.0 does not, so such a count may be too low until a rebuild. */
export function countsUnfiltered({ kind, id }: Pick<Document, 'kind' | 'id'>): boolean {
  return kind === GAPS.rule.name && id.includes(',"unfiltered",');
}
