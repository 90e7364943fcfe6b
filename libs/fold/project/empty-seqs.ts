/**
 * A seq without an op is harmless if another relay left it unused, and a lost event if its row has vanished. The log
 * cannot tell these apart. So each mark notes the last unused seq that it passed: above that, its epoch had an op at
 * every seq, and a build that finds none there lacks that op (FLD-7).
 */
import type { SeqRange, StoredMark } from '@tidemark/views';
import { parsePartitionName, parseStreamName } from '@tidemark/wire';
import type { RestoreParts } from '../epochs/restores.ts';
import type { EmptySeqs } from './mark-saver.ts';
import { joined, without } from './seq-ranges.ts';

/** Classifies the seqs without an op that `mark` is about to pass. */
export async function classifyEmptySeqs(
  { views, timelines }: Pick<RestoreParts, 'views' | 'timelines'>,
  stream: string,
  mark: StoredMark,
  empty: readonly SeqRange[],
): Promise<EmptySeqs> {
  const shown = empty.length > 0 && canHaveTotals(stream) ? await views.mark(stream) : null;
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

/** Only totals warn of vanished ops. On other streams the list would just make every write of the mark larger. */
function canHaveTotals(stream: string): boolean {
  return parseStreamName(stream) !== null || parsePartitionName(stream) !== null;
}

function usedSeqsOf({ watermark, notes }: StoredMark): SeqRange[] {
  const dense = { from: (notes?.lastUnused ?? 0n) + 1n, to: watermark.foldedThrough };
  return joined([...without([dense], watermark.skipped), ...(notes?.uncounted ?? [])]);
}
