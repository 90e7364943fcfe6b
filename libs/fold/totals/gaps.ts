import type { Document, Views } from '@tidemark/views';
import { type GapReason, type JsonValue, type TotalGap, memberField, readJson } from '@tidemark/wire';
import { MergedViews } from '../read/merge.ts';
import type { TableMarks } from '../read/table-marks.ts';
import { entryIn, isFirstFormat, removedIn } from './revisions.ts';
import { BODY, type Placed, Total } from './total.ts';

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

const KEPT = 'kept';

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

/** Like `readGaps`, for a report on the whole table. It leaves out the gaps that rollups repeat. */
export async function readReportedGaps(stored: Views, table: TableMarks): Promise<TotalGap[] | null> {
  const gaps = await readGaps(stored, table);
  const rollups = table.findRollups();
  return gaps && gaps.filter(({ total }) => !rollups.includes(total));
}

/** Returns null if an epoch does not count its gaps. */
export async function readGaps(stored: Views, table: TableMarks): Promise<TotalGap[] | null> {
  if (table.marks.some(({ mark }) => isFirstFormat(entryIn(mark.revisions)?.definition ?? ''))) return null;
  const views = MergedViews.of(stored, table, GAPS);
  const removed = table.marks.flatMap(({ mark }) => removedIn(mark.revisions));
  const gaps: TotalGap[] = [];
  for (let after: string | null = null; ;) {
    const { documents, next } = await views.documents(table.stream, GAPS.rule.name, after, 100);
    for (const { id, fields } of documents) {
      const { value } = fields.get(BODY)!.members.get('')!;
      const { total, reason, field } = JSON.parse(value) as Omit<TotalGap, 'reason'> & {
        reason: GapReason | typeof KEPT;
      };
      if (reason === KEPT || removed.includes(total)) continue;
      gaps.push({ total, reason, field, events: GAPS.groupOf(id, value, 0n).count });
    }
    if (next === null) return gaps;
    after = next;
  }
}
