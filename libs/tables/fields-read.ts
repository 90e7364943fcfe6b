import { parseWhere, parseFieldPath } from '@tidemark/views';
import type { RecordField } from '@tidemark/wire';
import { measuredFields } from './aggregates.ts';
import type { TotalRule } from './fold-rules.ts';

/** The fields that decide what an event adds to the total. */
export function fieldsReadBy(total: TotalRule): RecordField[] {
  const tested = parseWhere(total.where ?? '{}').map((condition) => parseFieldPath(condition.field));
  return [...tested, ...total.by.flatMap((grouping) => grouping.field ?? []), ...measuredFields(total)];
}

/** The fields that the totals read, except the times of their periods, which some senders stamp on each retry. */
export function usageFieldsOf(totals: readonly TotalRule[]): RecordField[] {
  const periods = totals.flatMap(({ by }) => by).filter(({ kind }) => kind === 'period');
  const times = periods.map(({ field }) => field?.text);
  return totals.flatMap(fieldsReadBy).filter(({ text }) => !times.includes(text));
}
