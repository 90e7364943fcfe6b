// Finds the rollups among parsed totals. rollups.ts has the written form, and also runs in the console's page.
import { byAggregate } from './aggregates.ts';
import type { TotalRule } from './fold-rules.ts';
import { findAllRollups, type WrittenTotal } from './rollups.ts';

/** Like `findAllRollups`, for parsed totals. */
export const findRollupsInRules = (rules: readonly TotalRule[]): string[] =>
  findAllRollups(Object.fromEntries(rules.map((rule) => [rule.name, toWritten(rule)])));

/** Like `withoutRollups`, for parsed totals. */
export function rulesWithoutRollups(rules: readonly TotalRule[]): TotalRule[] {
  const rollups = findRollupsInRules(rules);
  return rules.filter(({ name }) => !rollups.includes(name));
}

/** The result is only for comparisons: each value in its `where` is JSON text, so that numbers keep their digits. */
function toWritten(rule: TotalRule): WrittenTotal {
  const { where, by } = rule;
  const asText = (_: string, value: unknown, context?: { readonly source?: string }) => context?.source ?? value;
  return {
    where: where === null ? undefined : JSON.parse(where, asText),
    by: by.map((grouping) =>
      grouping.kind === 'member' ? grouping.field.text : { ...grouping, field: grouping.field?.text },
    ),
    ...byAggregate((aggregate) => rule[aggregate]?.map(({ text }) => text)),
  };
}
