import { crc32 } from 'node:zlib';
import { Fault, quoteShort } from '@tidemark/kernel';
import {
  type CellName,
  RefusedChanges,
  type RegisterChange,
  type RemoveChange,
  type ViewChange,
  type WatermarkState,
} from './port.ts';

/** What one call does to a cell. `added`: the seq of the member's add, if the call contained both. */
export type CellChange = RegisterChange | (RemoveChange & { readonly added?: bigint });

/** Keeps the winning change of each cell, for stores that can write a cell only once in a request. */
export function strongest(changes: readonly ViewChange[]): CellChange[] {
  const cells = new Map<string, CellChange>();
  for (const change of changes) {
    const { kind, id, field, member } = change;
    const cell = JSON.stringify([kind, id, field, member]);
    const known = cells.get(cell);
    cells.set(cell, known ? winnerOf(known, change) : change);
  }
  return [...cells.values()];
}

function winnerOf(known: CellChange, change: ViewChange): CellChange {
  const [winner, loser]: readonly [CellChange, CellChange] = beats(change, known) ? [change, known] : [known, change];
  if (winner.effect !== 'remove' || !isTagged(winner)) return winner;
  const added = loser.effect === 'remove' ? loser.added : seqOf(loser);
  return added === undefined ? winner : { ...winner, added };
}

/** A remove beats every write. Of two removes the one with the lower seq wins. */
export function beats(change: ViewChange, known: ViewChange): boolean {
  if (change.effect === 'remove') return known.effect !== 'remove' || change.seq < known.seq;
  return known.effect !== 'remove' && isHigher(change, known);
}

function isHigher({ version: a, rule }: RegisterChange, { version: b }: RegisterChange): boolean {
  if (a.rank !== b.rank) return a.rank > b.rank === (rule === 'higher');
  if (a.lamport !== b.lamport) return a.lamport > b.lamport === (rule === 'higher');
  if (a.site !== b.site) return a.site > b.site === (rule === 'higher');
  return a.seq < b.seq;
}

export function seqOf(change: ViewChange): bigint {
  return change.effect === 'remove' ? change.seq : change.version.seq;
}

/** Whether each member of the field has a single add, so that a remove ends it. */
export function isTagged({ shape }: Pick<CellName, 'shape'>): boolean {
  return shape === 'set' || shape === 'list' || shape === 'latest';
}

/**
 * Whether the mark has passed the op, which is not skipped. If the op is not parked either, it is settled: all its
 * changes are stored, and a worker that applies them again is late. Once the add and the remove of a member are
 * settled, the store can forget the member, because changes of settled ops are never mistaken for new ones.
 */
export function isPassed({ foldedThrough, skipped }: WatermarkState, seq: bigint): boolean {
  return seq >= 1n && seq <= foldedThrough && !skipped.some(({ from, to }) => from <= seq && seq <= to);
}

/**
 * Members removed within this distance of the mark are kept if there is room. During an upgrade, an older worker may be
 * a page behind and repeat an add; without the removed member it would mistake the add for a new one.
 */
export const KEPT_SEQS = 1000;

export type FieldName = Pick<CellName, 'kind' | 'id' | 'field'>;

const REMOVES_PER_TIDY = 64;

/**
 * The fields in which the store should now look for members to forget: about once in 64 removes, chosen by the tag, so
 * that nothing has to be counted.
 */
export function fieldsToTidy(changes: readonly ViewChange[]): FieldName[] {
  const fields = new Map<string, FieldName>();
  for (const change of changes) {
    const { kind, id, field, member } = change;
    const isChosen = change.effect === 'remove' && isTagged(change) && crc32(member) % REMOVES_PER_TIDY === 0;
    if (isChosen) fields.set(JSON.stringify([kind, id, field]), { kind, id, field });
  }
  return [...fields.values()];
}

/**
 * Why a store can never hold the change, in the same words for every store. Earlier changes of the same call stay
 * stored.
 */
export function changeFault(
  code: 'too_large' | 'invalid',
  { kind, id, field }: Pick<CellName, 'kind' | 'id' | 'field'>,
  why: string,
): Fault {
  const cell = `document ${quoteShort(kind)} ${quoteShort(id)}, field ${quoteShort(field)}`;
  return new Fault(code, `${cell}: ${why}`, { outcome: 'partly' });
}

/** Throws RefusedChanges if `problemOf` finds one. To be called before anything is stored. */
export function assertEach(changes: readonly ViewChange[], problemOf: (change: ViewChange) => Fault | null): void {
  const refused = new Map<ViewChange, Fault>();
  for (const change of changes) {
    const problem = problemOf(change);
    if (problem !== null) refused.set(change, problem);
  }
  if (refused.size > 0) throw new RefusedChanges(refused, changes);
}

/**
 * Throws `invalid` for lone surrogates. They have no UTF-8 form, so a store would change them, and two names could
 * become one.
 */
export function assertWellFormed(stream: string, changes: readonly ViewChange[]): void {
  assertStream(stream);
  assertEach(changes, (change) => {
    const { kind, id, field, member } = change;
    const isWellFormed =
      kind.isWellFormed() &&
      id.isWellFormed() &&
      field.isWellFormed() &&
      member.isWellFormed() &&
      (change.effect === 'remove' || change.value.isWellFormed());
    return isWellFormed ? null : changeFault('invalid', change, 'a lone surrogate cannot be stored');
  });
}

export function assertStream(stream: string): void {
  if (!stream.isWellFormed())
    throw new Fault('invalid', `stream ${JSON.stringify(stream)}: a lone surrogate cannot be stored`);
}
