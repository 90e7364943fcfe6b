import { parseWhere, placeOf } from '@tidemark/views';
import type { Field } from '@tidemark/wire';
import type { TotalRule } from './fold-rules.ts';

/** The fields that decide what an event adds to the total. */
export function fieldsReadBy({ where, by, sum, min, max, latest = [] }: TotalRule): Field[] {
  const tested = parseWhere(where ?? '{}').map((condition) => placeOf(condition.field));
  return [...tested, ...by.flatMap((grouping) => grouping.field ?? []), ...sum, ...min, ...max, ...latest];
}
