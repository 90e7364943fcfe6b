// Before a worker folds an op, the mark gets the digest of its reducer. So the mark shows whose code has folded the
// epoch, and whether that has mixed two sets of rules (PRJ-4).
import type { MarkNotes, StoredMark } from '@tidemark/views';
import { ANY_DOMAIN, type Reducer } from '../reducers/reducer.ts';

/** Digests share one stored text, because earlier releases keep that and drop unknown notes. */
const SEPARATOR = '+';
/** Further digests would tell nothing new. */
const DIGESTS_MAX = 20;

type Revised = Pick<Reducer, 'domain' | 'revision'>;

/**
 * A user's reducer can have the domain and the revision of a built-in one. So its digest is in a mark from the start,
 * and a mark without one has these in its place.
 */
const BUILT_IN_DIGESTS = new Map(['event', ANY_DOMAIN].map((domain) => [domain, `built-in ${domain}`]));

const builtInDigestOf = ({ domain, revision }: Revised): string | undefined =>
  revision === 0 ? BUILT_IN_DIGESTS.get(domain) : undefined;

export const isBuiltInDigest = (digest: string): boolean => [...BUILT_IN_DIGESTS.values()].includes(digest);

const looksBuiltIn = (reducer: Reducer): boolean =>
  reducer.digest !== undefined && builtInDigestOf(reducer) !== undefined;

export const digestOf = (reducer: Reducer): string | undefined => reducer.digest ?? builtInDigestOf(reducer);

export const digestsIn = (notes: MarkNotes | undefined, reducer: Revised): string[] =>
  (notes?.declared.get(reducer.domain) ?? builtInDigestOf(reducer))?.split(SEPARATOR) ?? [];

const isOurs = (reducer: Reducer, other: string): boolean =>
  other === digestOf(reducer) || reducer.sameDigests?.includes(other) === true;

/** Whether the notes allow the reducer to fold ops as they are. */
export function isNoted(reducer: Reducer, notes: MarkNotes | undefined): boolean {
  if (digestOf(reducer) === undefined) return true;
  const digests = digestsIn(notes, reducer);
  return digests.length >= DIGESTS_MAX || digests.some((digest) => isOurs(reducer, digest));
}

export function withDigests(notes: MarkNotes, reducers: readonly Reducer[]): MarkNotes {
  const declared = new Map(notes.declared);
  for (const reducer of reducers.filter((candidate) => !isNoted(candidate, notes)))
    declared.set(reducer.domain, [...digestsIn(notes, reducer), digestOf(reducer)].join(SEPARATOR));
  return { ...notes, declared };
}

/** Returns the notes of an epoch that only these reducers have folded. `used` are those that it has ops for. */
export function withOnlyDigests(notes: MarkNotes, all: readonly Reducer[], used: readonly Reducer[]): MarkNotes {
  const noted = all.filter((reducer) => used.includes(reducer) || looksBuiltIn(reducer));
  return { ...notes, declared: new Map(noted.flatMap(({ domain, digest }) => (digest ? [[domain, digest]] : []))) };
}

/** Whether the epoch has ops of the reducer's domain that other rules have folded. */
export const hasOtherRules = (reducer: Reducer, notes: MarkNotes | undefined): boolean =>
  digestsIn(notes, reducer).some((digest) => !isOurs(reducer, digest));

/** Whether the epoch has ops that the same revision of the reducer has folded by other rules. */
export function isEdited(reducer: Reducer, { revisions, notes }: Pick<StoredMark, 'revisions' | 'notes'>): boolean {
  if (reducer.digest === undefined || revisions.reducers.get(reducer.domain) !== reducer.revision) return false;
  return hasOtherRules(reducer, notes);
}

/** Whether the epoch has ops of the reducer's domain that were folded by two sets of rules. */
export function isMixed(reducer: Reducer, { notes }: StoredMark): boolean {
  return reducer.digest !== undefined && digestsIn(notes, reducer).length > 1 && hasOtherRules(reducer, notes);
}

/** Whether an earlier release began the epoch with this declaration of events, and so without the records. */
export function hasOlderDigest(reducer: Reducer, { notes }: StoredMark): boolean {
  return !reducer.isCode && digestsIn(notes, reducer).some((digest) => reducer.sameDigests?.includes(digest));
}

/** Returns the value of FOLD_SAME_CODE that accepts the code with these digests. */
export const sameCodeText = (...digests: readonly (string | undefined)[]): string =>
  [...new Set(digests.flatMap((digest) => digest?.split(SEPARATOR) ?? []))].join();
