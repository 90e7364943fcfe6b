/**
 * A seq without an op is harmless if another relay left it unused, and a lost event if its row has vanished. The log
 * cannot tell these apart. So each mark notes the last unused seq that it passed: above that, its epoch had an op at
 * every seq, and a build that finds none there lacks that op (FLD-7).
 */
import type { SeqRange, StoredMark } from '@tidemark/views';
import { parsePartitionName, parseStreamName } from '@tidemark/wire';
import type { RestoreOptions } from '../epochs/restores.ts';
import type { EmptySeqs } from '../epochs/mark-notes.ts';
import { holds, joined, without } from '../watermark/seq-ranges.ts';

type Options = Pick<RestoreOptions, 'opStore' | 'views' | 'timelines'>;

/** Classifies the seqs without an op that `mark` is about to pass. */
export async function classifyEmptySeqs(
  options: Options,
  stream: string,
  mark: StoredMark,
  { burned, jumps }: { readonly burned: readonly SeqRange[]; readonly jumps: readonly SeqRange[] },
): Promise<EmptySeqs> {
  if (burned.length + jumps.length === 0 || !canHaveTotals(stream)) return { unused: burned };
  const shown = await options.views.mark(stream);
  if (shown === null || shown.epoch >= mark.epoch) return { unused: burned, jumps };
  const empty = joined([...burned, ...(await addedToJumps(options, stream, shown, jumps))]);
  const used = without(empty, without(empty, usedSeqsOf(shown)));
  const vanished = used[0] ? without(used, await tornSeqs(options, stream, used[0].from)) : [];
  return { unused: without(burned, vanished), vanished, jumps: without(jumps, vanished) };
}

/** A jump begins after the last stored op of its timeline, so it grows if that op vanishes. */
async function addedToJumps(
  { opStore, timelines }: Options,
  stream: string,
  { watermark, notes }: StoredMark,
  jumps: readonly SeqRange[],
): Promise<SeqRange[]> {
  const mayBeRestore = watermark.foldedThrough < (timelines?.base ?? 0n) || (notes?.needsRebuild && !notes.isOnlyLate);
  const crossed = mayBeRestore ? [] : (notes?.jumps ?? []);
  const known = jumps.filter(({ to }) => holds(crossed, { from: to, to }));
  const added = without(known, crossed);
  return added.length === 0 ? [] : without(added, [{ from: 0n, to: await opStore.floor(stream) }]);
}

/** A backup can split a transaction. Such ops are lost with the restore, and get new seqs when they are resent. */
async function tornSeqs({ timelines }: Options, stream: string, after: bigint): Promise<SeqRange[]> {
  const torn: SeqRange[] = [];
  for (const [start] of (await timelines?.jumps(stream, after)) ?? []) {
    const holes = (await timelines?.holes?.(stream, start - 1n)) ?? [];
    torn.push(...holes.map(([from, to]) => ({ from, to })));
  }
  return joined(torn);
}

/** Only totals warn of vanished ops. On other streams the list would just make every write of the mark larger. */
function canHaveTotals(stream: string): boolean {
  return parseStreamName(stream) !== null || parsePartitionName(stream) !== null;
}

function usedSeqsOf({ watermark, notes }: StoredMark): SeqRange[] {
  const dense = { from: (notes?.lastUnused ?? 0n) + 1n, to: watermark.foldedThrough };
  return joined([...without([dense], watermark.skipped), ...(notes?.uncounted ?? [])]);
}
