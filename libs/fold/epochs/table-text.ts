import type { Revisions } from '@tidemark/views';
import {
  definitionTextIn,
  entryIn,
  haveSameTotals,
  revisionOf,
  withTotals,
  withoutTotals,
} from '../totals/revisions.ts';
import { isRebuildable } from './epoch-step.ts';
import type { StreamEpochFacts } from './table-step.ts';

/**
 * Returns the revisions for a new build, with the text under which its table already stores that definition. The texts
 * of one definition can differ in the order of a filter's keys, and the SQL view of 0.4.0 requires equal texts.
 *
 * A stream that cannot be rebuilt keeps its text, so that text comes first. Next is an epoch that has reached the
 * build's revision, and then any shown epoch. Among equals, the first stream by name wins.
 */
export function withTableText(revisions: Revisions, table: readonly StreamEpochFacts[]): Revisions {
  const entry = entryIn(revisions);
  if (entry === null) return revisions;
  const streams = table.toSorted((a, b) => (a.stream < b.stream ? -1 : 1));
  const candidates = [
    ...streams.filter(({ shown, floor }) => !isRebuildable(shown, floor)).map(({ shown }) => shown),
    ...streams.map(({ shown, build }) => build ?? shown).filter((mark) => revisionOf(mark) >= entry.revision),
    ...streams.map(({ shown }) => shown),
  ];
  const source = candidates.find((mark) => haveSameTotals(mark, { revisions }));
  if (source === undefined) return revisions;
  return withTotals(withoutTotals(revisions), { ...entry, definition: definitionTextIn(source.revisions) });
}
