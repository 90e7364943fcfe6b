import type { Views } from '@tidemark/views';
import type { QueryWarning, TotalGap } from '@tidemark/wire';
import { MergedViews } from '../read/merge.ts';
import type { TableMarks } from '../read/table-marks.ts';
import { definitionWarning, eventsText, named, omissionWarnings } from '../totals/doubts.ts';
import { readGaps } from '../totals/gaps.ts';
import type { TotalsNotices } from '../totals/notices.ts';
import type { Plan } from './plan.ts';
import { Scan } from './scan.ts';

/**
 * Finds events in the log that may belong to a finished query, but lie outside its groups (QRY-8). They may be those of
 * other customers, so only a caller with `read` gets these warnings (QRY-6).
 */
export async function findOmissions(
  { views, totals }: { readonly views: Views; readonly totals: TotalsNotices },
  table: TableMarks,
  scan: Scan,
  pause: () => Promise<void>,
): Promise<QueryWarning[]> {
  if (table.marks.length === 0) return [];
  const { total } = scan.plan;
  const ungrouped = planUngrouped(scan.plan);
  const gaps = ungrouped !== null || total.where.length > 0 ? await readGaps(views, table) : [];
  // The scan has counted the undated events that match.
  const mistyped = gaps?.filter(({ reason }) => reason === 'mistyped') ?? [];
  const warnings = [...skippedWarnings(table), ...omissionWarnings(total, mistyped)];

  const misspelt = await scan.definitionDoubts(MergedViews.of(views, table, total), table.stream);
  if (misspelt.length > 0 && (await totals.hasOps(table))) warnings.push(...misspelt.map(definitionWarning));

  if (ungrouped !== null && (gaps === null || gaps.some((gap) => isGapOf(ungrouped, gap)))) {
    const other = new Scan(ungrouped.plan);
    for (const { stream } of table.marks) await other.read(views, stream, table.nthOf(stream), pause);
    scan.groupsRead += other.groupsRead;
    const count = other.rows.sum().count + (ungrouped.isFiltered ? other.recentUndated : 0n);
    const what = `${named(ungrouped.field)} is missing in ${eventsText(count)} of this range`;
    const message = `${what}, which may belong to any of its groups: send such events again with that field and a new id`;
    if (count > 0n) warnings.push({ cause: 'ungrouped', count, message });
  }
  return scan.nearMiss === null ? warnings : [...warnings, scan.nearMiss];
}

interface Ungrouped {
  readonly field: string;
  /** The query's own scan has not seen these events. */
  readonly isFiltered: boolean;
  readonly plan: Plan;
}

/**
 * Plans a count of the query's events that lack the total's first field, which usually names the customer. Later fields
 * may be optional. Returns null if the query does not depend on that field, or asks for such events itself.
 */
function planUngrouped(plan: Plan): Ungrouped | null {
  const at = plan.total.by.findIndex(({ periods }) => periods === null);
  const filter = plan.filters[at];
  const isFiltered = filter?.kind === 'values';
  const isAffected = isFiltered ? !filter.values.has(null) : [...plan.keys, ...plan.distinct].includes(at);
  if (!isAffected) return null;
  const filters = plan.filters.with(at, { kind: 'values', values: new Set([null]) });
  const field = plan.total.by[at]!.field!.text;
  return { field, isFiltered, plan: { ...plan, filters, window: null, keys: [], distinct: [], order: null } };
}

const isGapOf = ({ plan, field }: Ungrouped, gap: TotalGap): boolean =>
  gap.total === plan.total.rule.name && gap.reason === 'ungrouped' && gap.field === field;

function skippedWarnings({ marks }: TableMarks): QueryWarning[] {
  return marks.flatMap(({ stream, mark }) => {
    const count = mark.watermark.skipped.reduce((sum, { from, to }) => sum + to - from + 1n, 0n);
    const message = `the total lacks events that may still arrive in ${count} skipped seqs: see tidemark fold mark ${stream}`;
    return count === 0n ? [] : { cause: 'skipped-ops', count, message };
  });
}
