import type { Views } from '@tidemark/views';
import type { GapReason, TotalGap } from '@tidemark/wire';
import { GAPS, KEPT } from '../totals/gaps.ts';
import { isFirstFormat, removedIn } from '../totals/revisions.ts';
import { BODY } from '../ordered-fold.ts';
import { MergedViews } from './merge.ts';
import type { TableMarks } from './table-marks.ts';

/** Like `readGaps`, for a report on the whole table. It leaves out the gaps that rollups repeat. */
export async function readReportedGaps(stored: Views, table: TableMarks): Promise<TotalGap[] | null> {
  const gaps = await readGaps(stored, table);
  const rollups = table.findRollups();
  return gaps && gaps.filter(({ total }) => !rollups.includes(total));
}

/** Returns null if an epoch does not count its gaps. */
export async function readGaps(stored: Views, table: TableMarks): Promise<TotalGap[] | null> {
  if (table.marks.some(({ mark }) => isFirstFormat(mark.revisions.totals?.definition ?? ''))) return null;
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
