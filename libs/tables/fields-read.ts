import { parseWhere, placeOf } from '@tidemark/views';
import type { Field } from '@tidemark/wire';
import { measuredFields } from './aggregates.ts';
import type { TotalRule } from './fold-rules.ts';

/** The fields that decide what an event adds to the total. */
export function fieldsReadBy(total: TotalRule): Field[] {
  const tested = parseWhere(total.where ?? '{}').map((condition) => placeOf(condition.field));
  return [...tested, ...total.by.flatMap((grouping) => grouping.field ?? []), ...measuredFields(total)];
}
