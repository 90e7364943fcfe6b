import type { Gap, OpStore, StreamLifetime } from '@tidemark/op-store';
import type { SeqRange, StoredMark } from '@tidemark/views';
import { hasProjections } from '../projections/projections.ts';
import type { EmitTimelines } from '../emit/stored-records.ts';
import { type LostRecordsOptions, describeOutcome, rebuildForLostRecords } from './lost-records.ts';
import type { RowSearches } from './row-searches.ts';

/** Where the seqs of a log jump because it was restored. Ops that the restore lost had seqs within a jump. */
export interface FoldTimelines extends EmitTimelines {
  /** Further seqs that lost ops may have had, before the last op below a jump. */
  holes?(stream: string, last: bigint): Promise<readonly Gap[]>;
  /** Tells an erasure from a deletion by retention. Both raise the floor. */
  erasure?(stream: string): Promise<Pick<StreamLifetime, 'erasedThrough'>>;
  /** For each stream, where the erasure ends that workers repeat in their views, or 0 if it has none. */
  followedErasures?(streams: readonly string[]): Promise<readonly bigint[]>;
}

export interface RestoreOptions extends LostRecordsOptions {
  readonly timelines?: FoldTimelines | undefined;
  readonly opStore: OpStore;
  readonly searches: RowSearches;
}

/** Each is compared with every row of the view, and relays that take seqs by ADD leave many. */
const HOLES_MAX = 25;

/**
 * Call this before a mark passes missing seqs. It returns the jumps that they touch. The mark must pass these whole:
 * within one it would seem to be at a lost op. An epoch that has a lost op, or has emitted one, is folded again
 * (LIF-14, PRJ-5). That is noted first, so a mark above a jump needs no further comparison. Throws SearchPending if the
 * comparison takes more turns.
 */
export async function crossJumps(
  options: RestoreOptions,
  stream: string,
  mark: StoredMark,
  missing: readonly SeqRange[],
): Promise<SeqRange[]> {
  const { timelines, searches, rebuilds, saver, log } = options;
  if (timelines === undefined || missing.length === 0) return [];
  await timelines.refresh();
  const { foldedThrough, ahead } = mark.watermark;
  const jumps = (await timelines.jumps(stream, foldedThrough))
    .map(([from, to]) => ({ from, to }))
    .filter((jump) => touches(missing, jump));
  if (jumps.length > 0 && hasProjections(mark.revisions)) await rebuildForLostRecords(options, stream, 'restore');
  for (const jump of jumps) {
    const holes = (await timelines.holes?.(stream, jump.from - 1n)) ?? [];
    const lost = [...holes.slice(-HOLES_MAX).map(([from, to]) => ({ from, to })), jump];
    const hasLostCommits = mark.notes?.lostCommits !== undefined && mark.notes.lostCommits.to < jump.to;
    const isMarked = hasLostCommits || foldedThrough >= jump.from || touches(ahead, jump);
    // Rows are written before marks.
    if (!isMarked && !(await searches.hasRows(stream, mark.epoch, lost))) continue;
    // A build beside this epoch is compared when it reaches the jump.
    const isRebuilt = await rebuilds.replace(stream, mark, saver);
    // `needsRebuild` would give the totals a warning that nobody can accept.
    if (!isRebuilt && hasProjections(mark.revisions)) await saver.noteLostStates(stream, mark.epoch, jump.from - 1n);
    const fields = { stream, epoch: mark.epoch, lostAfter: String(jump.from - 1n) };
    log.warn(fields, `the view has ops that the restored log lacks${describeOutcome(isRebuilt)}`);
    break;
  }
  return jumps;
}

const touches = (ranges: readonly SeqRange[], jump: SeqRange): boolean =>
  ranges.some(({ from, to }) => to >= jump.from && from <= jump.to);

/** How many seqs above the mark are in jumps, and so are no lag. */
export async function jumpedAbove(
  timelines: FoldTimelines,
  stream: string,
  { watermark }: StoredMark,
): Promise<bigint> {
  const { foldedThrough } = watermark;
  const jumps = await timelines.jumps(stream, foldedThrough);
  return jumps.reduce((sum, [from, to]) => sum + to - (from > foldedThrough ? from - 1n : foldedThrough), 0n);
}
