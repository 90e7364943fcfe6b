// An epoch that other code has begun needs no rebuild if this worker's code gives the same rows. Its mark is then only
// relabelled with that code (PRJ-4).
import { type MarkNotes, NO_NOTES, type ProjectionsEntry, type StoredMark } from '@tidemark/views';
import { isDeepStrictEqual } from 'node:util';
import { projectedKinds } from '../projections/projections.ts';
import { hasOtherRules, withOnlyDigests } from '../code/edits.ts';
import { ANY_DOMAIN, type Reducer, ownsKind } from '../reducers/reducer.ts';
import type { StreamRevisions } from '../code/stream-revisions.ts';
import { hasReducersOf, isOfLaterRelease, revisionOf } from '../totals/revisions.ts';

export type Label = Pick<StoredMark, 'revisions'> & { readonly notes: MarkNotes | undefined };

/**
 * Whether the epoch has no op that the difference between its code and this worker's concerns. `kinds` are those that
 * the epoch has written, where a plain document may have a kind that the new code claims.
 */
export function isUnaffected(
  stream: string,
  { revisions, notes }: StoredMark,
  wanted: StreamRevisions,
  kinds: readonly string[] = [],
): boolean {
  const { code } = wanted;
  if (!code.hasModule || notes?.domains === undefined || isOfLaterRelease({ revisions })) return false;
  const next = wanted.next(stream, revisions);
  if (revisionOf({ revisions: next }) !== revisionOf({ revisions })) return false;
  const { domains } = notes;
  if (mayBeFed(revisions.projections, domains) || mayBeFed(next.projections, domains)) return false;

  const names = domains.map((domain) => (revisions.reducers.has(domain) ? domain : ANY_DOMAIN));
  const used = usedReducers(code.reducers, domains);
  const isUnchanged = (reducer: Reducer, at: number): boolean =>
    reducer.domain === names[at] &&
    reducer.revision === revisions.reducers.get(reducer.domain) &&
    !hasOtherRules(reducer, notes);
  if (used.length < domains.length || !used.every(isUnchanged)) return false;

  // An op of another domain is not folded into a kind that a reducer or a projection has.
  const mayFreeKinds =
    !hasReducersOf(next.reducers, revisions) || wanted.projections.lacking(stream, revisions).length > 0;
  if (mayFreeKinds && notes.notFolded.size > 0) return false;
  const unused = code.reducers.filter((reducer) => !used.includes(reducer));
  return !kinds.some((kind) => projectedKinds(next).includes(kind) || unused.some((other) => ownsKind(other, kind)));
}

/** Returns the label of an epoch for which `isUnaffected` holds. Its projections have had no event to miss. */
export function labelOfUnaffected(stream: string, { revisions, notes }: StoredMark, wanted: StreamRevisions): Label {
  const { reducers, projections } = wanted.next(stream, revisions);
  return {
    revisions: { reducers, totals: revisions.totals, ...(projections && { projections }) },
    notes: withCodeOf(wanted, { ...notes!, pausedAt: undefined, lostAfter: undefined }),
  };
}

/** Returns the notes with the digests of this worker's reducers, for an epoch that no other code has folded. */
export const withCodeOf = ({ code: { reducers } }: StreamRevisions, notes: MarkNotes): MarkNotes =>
  withOnlyDigests(notes, reducers, usedReducers(reducers, notes.domains ?? []));

/** Returns the label of an epoch that this worker's code inherits. */
export function labelOfInherited({ revisions, notes }: StoredMark, { code, projections }: StreamRevisions): Label {
  const noted = code.reducers.filter(({ domain }) => notes?.declared.has(domain));
  const entry = revisions.projections;
  return {
    revisions: { ...revisions, ...(entry && { projections: { ...entry, digest: projections.digests[0]! } }) },
    notes: withOnlyDigests(notes ?? NO_NOTES, code.reducers, noted),
  };
}

/** Whether two epochs differ in nothing that a relabelling changes in their revisions. */
export const haveSameLabel = (a: Pick<StoredMark, 'revisions'>, b: Pick<StoredMark, 'revisions'>): boolean =>
  hasReducersOf(a.revisions.reducers, b.revisions) &&
  a.revisions.projections?.digest === b.revisions.projections?.digest &&
  isDeepStrictEqual(a.revisions.projections?.kinds, b.revisions.projections?.kinds);

/** Whether the projections may get ops of these domains. */
function mayBeFed(entry: ProjectionsEntry | undefined, domains: readonly string[]): boolean {
  return (entry?.kinds.size ?? 0) > 0 && (entry?.domains?.some((domain) => domains.includes(domain)) ?? true);
}

/** Returns the reducer of each domain that has one. */
function usedReducers(reducers: readonly Reducer[], domains: readonly string[]): Reducer[] {
  const find = (name: string): Reducer | undefined => reducers.find(({ domain }) => domain === name);
  return domains.flatMap((domain) => find(domain) ?? find(ANY_DOMAIN) ?? []);
}
