/**
 * A log that has lost its newest commits, as after damage to a `-wal` file, gives their seqs to new ops. A view that
 * has passed these seqs never folds the new ops, and once the head is above the watermark nothing shows the loss. So it
 * is stored with the mark, until a timeline has begun and the view is rebuilt (LIF-28).
 */
import { asFault, type Logger, LOST_COMMITS_FIX, REIMPORT_FIX } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';
import { awaitsTimeline, noteLogEnd, noteLostCommits, type StoredMark, type Views } from '@tidemark/views';
import type { QueryWarning } from '@tidemark/wire';

export interface LossParts {
  readonly opStore: OpStore;
  readonly timelines?: { readonly base: bigint; refresh(): Promise<void> } | undefined;
  readonly views: Views;
  readonly log: Pick<Logger, 'warn'>;
}

export interface ComparedMark {
  readonly mark: StoredMark;
  /**
   * `shorter`: the log ends below the mark, which now notes that. `empty`: the log has no ops at all. The worker's
   * settings may name the wrong log, so nothing is noted before the stream gets an op.
   */
  readonly log: 'whole' | 'shorter' | 'empty';
}

/** Compares a shown mark, which was just read, with the head of its stream. */
export async function compareWithLog(parts: LossParts, stream: string, mark: StoredMark): Promise<ComparedMark> {
  const { opStore, timelines, views, log } = parts;
  const { foldedThrough } = mark.watermark;
  const head = foldedThrough === 0n ? 0n : await opStore.head(stream);
  if (head >= foldedThrough) return { mark, log: 'whole' };
  // Another worker may have moved the mark into a timeline that this one has not seen yet.
  await timelines?.refresh();
  if ((timelines?.base ?? 0n) >= foldedThrough) return { mark, log: 'whole' };
  const fields = { stream, foldedThrough: String(foldedThrough), head: String(head) };
  log.warn(fields, `the log ends below the watermark of its view: was the log replaced? If so, ${LOST_COMMITS_FIX}`);
  if (head === 0n && (await mayBeEmpty(opStore))) return { mark, log: 'empty' };
  return { mark: (await noteLogEnd(views, stream, mark, head)) ?? mark, log: 'shorter' };
}

/** On DynamoDB a worker may lack the permission to list streams. */
async function mayBeEmpty(opStore: OpStore): Promise<boolean> {
  try {
    return (await opStore.streams(null, 1, 'store')).length === 0;
  } catch (thrown) {
    if (asFault(thrown).code === 'misconfigured') return true;
    throw thrown;
  }
}

/**
 * Call this before a build is shown. Until a timeline begins, ingest drops the lost events as duplicates, so a rebuild
 * alone must not end the warning. An erasure does end it.
 */
export async function inheritLostCommits(
  { views, timelines }: Pick<LossParts, 'views' | 'timelines'>,
  stream: string,
  build: StoredMark,
): Promise<void> {
  const shown = await views.mark(stream);
  if (shown?.notes?.lostCommits === undefined || shown.notes.erasedThrough !== build.notes?.erasedThrough) return;
  await timelines?.refresh();
  if (awaitsTimeline(shown, timelines?.base ?? 0n))
    await noteLostCommits(views, stream, build, shown.notes.lostCommits);
}

/** Only a loss that is beyond repair has a cause, and so can be accepted. */
export function lostCommitsWarnings(mark: StoredMark, base = 0n): QueryWarning[] {
  const lost = mark.notes?.lostCommits;
  if (lost === undefined) return [];
  const what = `the log has lost the ops with seqs ${lost.from} to ${lost.to}`;
  if (awaitsTimeline(mark, base))
    return [{ message: `${what}, and new ops that reuse these seqs are not folded; ${LOST_COMMITS_FIX}` }];
  if (mark.watermark.foldedThrough < base || mark.notes?.needsRebuild)
    return [{ message: `${what}; this ends when the fold-worker has rebuilt the view` }];
  const count = lost.to - lost.from + 1n;
  const effect = `the view may lack up to ${count} events, and may count a lost event twice if it is resent`;
  const fix = `it cannot be rebuilt, because ops were deleted: ${REIMPORT_FIX}`;
  return [{ cause: 'lost-ops', count, message: `${what}, so ${effect}; ${fix}` }];
}
