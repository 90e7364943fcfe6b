/**
 * A seq without an op is harmless if another relay left it unused, and a lost event if its row has vanished. The log
 * cannot tell these apart. So each mark notes the last unused seq that it passed: above that, its epoch had an op at
 * every seq, and a build that finds none there lacks that op (FLD-7).
 */
import { highest } from '@tidemark/kernel';
import type { MarkNotes, SeqRange, StoredMark } from '@tidemark/views';
import type { RestoreParts } from '../epochs/restores.ts';
import { UNCOUNTED_RANGES_MAX } from '../totals/uncounted.ts';
import { joined, without } from './seq-ranges.ts';

export interface EmptySeqs {
  readonly unused: readonly SeqRange[];
  /** The shown epoch has folded ops with these seqs, or knows that it lacks them. */
  readonly vanished: readonly SeqRange[];
}

/** Classifies the seqs without an op that `mark` is about to pass. */
export async function classifyEmptySeqs(
  { views, timelines }: Pick<RestoreParts, 'views' | 'timelines'>,
  stream: string,
  mark: StoredMark,
  empty: readonly SeqRange[],
): Promise<EmptySeqs> {
  const shown = empty.length === 0 ? null : await views.mark(stream);
  if (shown === null || shown.epoch >= mark.epoch) return { unused: empty, vanished: [] };
  const unused = without(empty, usedSeqsOf(shown));
  const [first] = without(empty, unused);
  if (first === undefined) return { unused, vanished: [] };
  // A backup can split a transaction. Such ops are lost with the restore, and get new seqs when they are resent.
  for (const [start] of (await timelines?.jumps(stream, first.from)) ?? []) {
    const holes = (await timelines?.holes?.(stream, start - 1n)) ?? [];
    unused.push(...holes.map(([from, to]) => ({ from, to })));
  }
  const vanished = without(empty, joined(unused));
  return { unused: without(empty, vanished), vanished };
}

export function withEmptySeqs(notes: MarkNotes | undefined, passed: readonly EmptySeqs[]): MarkNotes | undefined {
  const lastUnused = highest(0n, ...passed.map(({ unused }) => unused.at(-1)?.to ?? 0n));
  const vanished = passed.flatMap((seqs) => seqs.vanished);
  if (lastUnused === 0n && vanished.length === 0) return notes;
  const uncounted = joined([...(notes?.uncounted ?? []), ...vanished]).slice(0, UNCOUNTED_RANGES_MAX);
  return {
    notFolded: new Map(),
    declared: new Map(),
    ...notes,
    ...(lastUnused > (notes?.lastUnused ?? 0n) && { lastUnused }),
    ...(vanished.length > 0 && { uncounted }),
  };
}

function usedSeqsOf({ watermark, notes }: StoredMark): SeqRange[] {
  const dense = { from: (notes?.lastUnused ?? 0n) + 1n, to: watermark.foldedThrough };
  return joined([...without([dense], watermark.skipped), ...(notes?.uncounted ?? [])]);
}
