// Finds where the module of a worker does not fit an epoch, and no rebuild will come by itself (PRJ-4).
import type { FoldRules } from '@tidemark/tables';
import type { StoredMark } from '@tidemark/views';
import { hasProjections } from '../projections/projections.ts';
import { digestsIn, isBuiltInDigest, isEdited, isMixed, sameCodeText } from '../code/edits.ts';
import type { Reducer } from '../reducers/reducer.ts';
import { haveSameVoids } from '../totals/comparison.ts';
import { findClash } from '../totals/epoch-totals.ts';
import type { StreamRevisions } from '../code/stream-revisions.ts';
import { definitionIn, isOfLaterRelease, revisionOf } from '../totals/revisions.ts';
import { ReadRefusal } from './reasons.ts';

/** Returns why the worker refuses reads of the epoch. `isFinal`: no rebuild can replace it. */
export function findRefusals(
  stream: string,
  mark: StoredMark,
  wanted: StreamRevisions,
  isFinal: boolean,
): ReadRefusal[] {
  const { code } = wanted;
  const found = [findMismatch(stream, mark, wanted)];
  if ((isFinal || !code.hasModule) && wanted.lacksReducersOf(mark) && !code.isKept(mark))
    found.push(refusalOfReducers(stream, mark, wanted));
  if (isFinal && code.hasModule)
    found.push(
      findUncomputed(stream, mark, wanted),
      ...code.reducers.map((reducer) => findEdit(mark, reducer, wanted)),
    );
  return found.filter((refusal) => refusal !== null);
}

/** Returns why no rebuild will let the worker run the projections of the epoch, even if the log has all ops. */
export function findMismatch(stream: string, mark: StoredMark, wanted: StreamRevisions): ReadRefusal | null {
  const { revisions } = mark;
  if (!hasProjections(revisions)) return null;
  if (!wanted.code.hasModule) {
    const lacking = wanted.code.isKept(mark) ? [] : wanted.projections.lacking(stream, revisions);
    return lacking.length === 0 ? null : new ReadRefusal('projection-missing', lacking, null);
  }
  // A module with another name for the projection is about to end the clash.
  const clash = findClash(revisions) && findClash(wanted.next(stream, revisions));
  return clash === undefined ? null : new ReadRefusal('name-taken', clash);
}

/** For an epoch with reducers that the worker lacks, into which nothing more is folded. */
export function refusalOfReducers(stream: string, mark: StoredMark, wanted: StreamRevisions): ReadRefusal {
  const ours = wanted.next(stream).reducers;
  const lacking = [...mark.revisions.reducers].filter(([domain, revision]) => revision > (ours.get(domain) ?? -1));
  const names = lacking.map(([domain, revision]) => `${domain} ${revision}`);
  if (isOfLaterRelease(mark)) return new ReadRefusal('release-later', stream, names);
  return new ReadRefusal(wanted.code.hasModule ? 'reducer-older' : 'reducer-missing', stream, names);
}

/** Returns why the states of the epoch do not match the ops and records of the log, or null if they do. */
export function findLoss(stream: string, { watermark, notes }: StoredMark): ReadRefusal | null {
  if (watermark.floor > 0n) return new ReadRefusal('deleted-unfolded', stream, watermark.floor);
  // If new ops have reused the lost seqs, the states lack them, and that cannot be accepted.
  if (notes?.lostAfter !== undefined)
    return new ReadRefusal('lost-in-restore', stream, notes.lostAfter, notes.lostCommits === undefined);
  if (notes?.recordsLostFrom !== undefined) return new ReadRefusal('records-lost', stream, notes.recordsLostFrom);
  const [vanished] = notes?.uncounted ?? [];
  return vanished === undefined ? null : new ReadRefusal('op-unreadable', stream, vanished.from);
}

/** Whether the epoch has the void entries of the file. An older file is one that a deployment has yet to replace. */
export const followsVoids = (mark: StoredMark, rules: FoldRules): boolean =>
  rules.revision < revisionOf(mark) || haveSameVoids(rules.void, definitionIn(mark)?.void);

/** Returns why an epoch from which ops were deleted cannot get this worker's projections, or null if it has them. */
export function findUncomputed(stream: string, mark: StoredMark, wanted: StreamRevisions): ReadRefusal | null {
  const { revisions } = mark;
  if (!mayContinue(stream, mark, wanted)) return refusalOfChange(stream, mark, wanted);
  // A projection of a domain is meant for few streams, and the others should not warn of it.
  const ours = wanted.next(stream, revisions).projections ? [...wanted.projections.of(stream).values()] : [];
  const added = ours.find(({ kind, table }) => table !== undefined && !revisions.projections?.kinds.has(kind));
  return added ? new ReadRefusal('projection-added', stream, added.kind) : null;
}

/** Whether this worker's projections can go on from the states of the epoch. */
export function mayContinue(stream: string, mark: StoredMark, { code, projections }: StreamRevisions): boolean {
  const { revisions } = mark;
  if (projections.adopt(stream, revisions) !== null) return true;
  const shown = revisions.projections?.kinds;
  const ours = [...projections.of(stream).values()];
  const isRaised = ours.some(({ kind, revision }) => revision > (shown?.get(kind) ?? Infinity));
  return !isRaised && (projections.ofEpoch(revisions) !== null || code.inherits(mark));
}

/** For projections that can neither go on nor be rebuilt. */
export function refusalOfChange(stream: string, { revisions }: StoredMark, wanted: StreamRevisions): ReadRefusal {
  const { projections } = wanted;
  const { digest, kinds } = revisions.projections!;
  const mayBeSame = projections.all.some(({ kind, revision }) => kinds.get(kind) === revision);
  const sameCode = mayBeSame && !projections.hasCodeOf(revisions) ? sameCodeText(digest, ...projections.digests) : null;
  const lacking = projections.lacking(stream, revisions);
  return lacking.length > 0
    ? new ReadRefusal('projection-missing', lacking, sameCode)
    : new ReadRefusal('projection-changed', stream, sameCode);
}

/** Returns why the reducer cannot continue an epoch from which ops were deleted, or null if it can. */
export function findEdit(mark: StoredMark, reducer: Reducer, { code }: StreamRevisions): ReadRefusal | null {
  if ((!isMixed(reducer, mark) && !isEdited(reducer, mark)) || code.inherits(mark)) return null;
  const { domain, isCode, sameDigests = [] } = reducer;
  const noted = digestsIn(mark.notes, reducer);
  const sameCode = isCode && !noted.some(isBuiltInDigest) ? sameCodeText(...noted, ...sameDigests) : null;
  return new ReadRefusal('reducer-changed', domain, isCode ? 'code' : 'declaration', sameCode);
}
