import type { Gap, OpStore } from '@tidemark/op-store';
import type { SeqRange, StoredMark, Views } from '@tidemark/views';
import type { Logger } from '@tidemark/kernel';
import type { MarkSaver } from '../project/mark-saver.ts';
import { rebuildStart } from './rebuild-start.ts';

/** Where the seqs of a log jump because it was restored. Ops that the restore lost had seqs within a jump. */
export interface FoldTimelines {
  /** The end of the last known jump, or 0 if there is none. */
  readonly base: bigint;
  refresh(): Promise<void>;
  /** The known jumps of the stream that end above the seq. */
  jumps(stream: string, after: bigint): Promise<readonly Gap[]>;
  /** Further seqs that lost ops may have had, before the last op below a jump. */
  holes?(stream: string, last: bigint): Promise<readonly Gap[]>;
}

export interface RestoreParts {
  readonly timelines?: FoldTimelines | undefined;
  readonly opStore: OpStore;
  readonly views: Views;
  readonly saver: MarkSaver;
  readonly log: Pick<Logger, 'info' | 'warn'>;
  /** Called when the stream has a build that needs more turns. */
  readonly onBuild?: (stream: string) => void;
}

/** Each costs a read of the whole view, and relays that take seqs by ADD leave many. */
const HOLES_MAX = 25;

/**
 * Call this before a mark passes missing seqs. It returns the jumps that they touch. The mark must pass these whole:
 * within one it would seem to be at a lost op. An epoch that has a lost op is folded again (LIF-14). That is noted
 * first, so a mark above a jump needs no further comparison.
 */
export async function crossJumps(
  parts: RestoreParts,
  stream: string,
  mark: StoredMark,
  missing: readonly SeqRange[],
): Promise<SeqRange[]> {
  const { timelines, views } = parts;
  if (timelines === undefined || missing.length === 0) return [];
  await timelines.refresh();
  const { foldedThrough, ahead } = mark.watermark;
  const jumps = (await timelines.jumps(stream, foldedThrough))
    .map(([from, to]) => ({ from, to }))
    .filter((jump) => touches(missing, jump));
  for (const jump of jumps) {
    let hasLostOps = foldedThrough >= jump.from || touches(ahead, jump);
    // Rows are written before marks.
    hasLostOps ||= await views.hasRowsOf(stream, mark.epoch, jump);
    for (const [from, to] of (await timelines.holes?.(stream, jump.from - 1n))?.slice(-HOLES_MAX) ?? [])
      hasLostOps ||= await views.hasRowsOf(stream, mark.epoch, { from, to });
    if (!hasLostOps) continue;
    await rebuild(parts, stream, mark, jump);
    break;
  }
  return jumps;
}

const touches = (ranges: readonly SeqRange[], jump: SeqRange): boolean =>
  ranges.some(({ from, to }) => to >= jump.from && from <= jump.to);

async function rebuild(
  { opStore, views, saver, log, onBuild }: RestoreParts,
  stream: string,
  mark: StoredMark,
  jump: SeqRange,
): Promise<void> {
  const { epoch, revisions } = mark;
  const fields = { stream, epoch, lostAfter: String(jump.from - 1n) };
  const what = 'the view has ops that the restored log lacks';
  const start = await rebuildStart(opStore, stream, mark);
  if (start === null) return log.warn(fields, `${what}, and cannot be rebuilt: ops were removed from the log`);
  if (!(await saver.noteNeedsRebuild(stream, epoch))) return;
  // This matters if the epoch is itself a build. Any other build is compared when it reaches the jump.
  await views.abandonBuild(stream, epoch);
  await views.startBuild(stream, revisions, start);
  log.warn(fields, `${what}: it is rebuilt`);
  onBuild?.(stream);
}

/** Whether the epoch has lost ops, and can be rebuilt. */
export async function awaitsRebuild(
  opStore: Pick<OpStore, 'floor'>,
  stream: string,
  mark: StoredMark,
): Promise<boolean> {
  return mark.notes?.needsRebuild === true && (await rebuildStart(opStore, stream, mark)) !== null;
}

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
