// Compares an epoch with the records in the log, after a restore or the loss of the views (PRJ-5).
import { highest } from '@tidemark/kernel';
import { type Gap, type Layouts, type OpStore, findCause, sumErasures } from '@tidemark/op-store';
import type { StoredMark, Views } from '@tidemark/views';
import { I64_MAX, withoutPartition } from '@tidemark/wire';
import { EmitStarts } from './emit-starts.ts';
import { emittedStreamOf } from './emitted-tables.ts';
import { projectedKinds } from './projections.ts';

export interface EmitTimelines {
  /** The end of the last known jump, or 0 if there is none. */
  readonly base: bigint;
  /** The known jumps of the stream that end above the seq. */
  jumps(stream: string, after: bigint): Promise<readonly Gap[]>;
  /** The seq after which a restore has lost ops that a reader with this cursor had, or null. */
  lostAfter?(stream: string, cursor: bigint): Promise<bigint | null>;
}

export interface StoredRecordsOptions {
  readonly opStore: Pick<OpStore, 'ends' | 'readAhead'>;
  readonly views: Views;
  readonly layouts: Pick<Layouts, 'of' | 'streamsOf'>;
  readonly timelines?: EmitTimelines | undefined;
}

/** How far the clocks of ingest and workers may differ. Beyond it, more events are judged again. */
const SKEW_MS = 60_000;

/**
 * Call it before the mark passes a jump. Returns true if the restore has lost records of the epoch, which only a
 * rebuild can compute again. It notes for that rebuild where they begin.
 */
export async function noteLostRecords(
  options: StoredRecordsOptions,
  stream: string,
  mark: StoredMark,
): Promise<boolean> {
  const base = options.timelines?.base ?? 0n;
  let hasLoss = false;
  for (const kind of projectedKinds(mark.revisions)) {
    const starts = new EmitStarts(options.views, stream, kind);
    const lostAfter = await findLoss(options, stream, mark, kind);
    if (lostAfter !== null) {
      const cause = await findNewestCause(options, stream, mark, kind, [[lostAfter + 1n, I64_MAX]]);
      const since = (await starts.readSince(mark.epoch)) ?? 0n;
      await starts.traces.write(mark.epoch, 'lostFrom', highest(cause, since), base);
      await starts.traces.write(mark.epoch, 'newest', base);
    }
    // An earlier attempt may have noted the loss, and then failed.
    hasLoss ||= (await starts.traces.read(mark.epoch)).lostFrom !== undefined;
  }
  return hasLoss;
}

/** Returns the seq of the emitted table after which a restore has lost records of the epoch, unless that is noted. */
export async function findLoss(
  { views, timelines }: StoredRecordsOptions,
  stream: string,
  mark: StoredMark,
  kind: string,
): Promise<bigint | null> {
  if (timelines?.lostAfter === undefined || mark.watermark.foldedThrough >= timelines.base) return null;
  const { newest } = await new EmitStarts(views, stream, kind).traces.read(mark.epoch);
  return newest === undefined ? null : timelines.lostAfter(emittedStreamOf(stream, kind), newest);
}

/**
 * Returns the seq of the event that caused the stream's newest record outside `skipped`, or else of its first event. A
 * partition has no record that is older than that event, so a new one searches little.
 */
export async function findNewestCause(
  { opStore, layouts, timelines }: StoredRecordsOptions,
  stream: string,
  mark: StoredMark,
  kind: string,
  skipped: readonly Gap[] = [],
): Promise<bigint> {
  const erasedThrough = mark.notes?.erasedThrough ?? 0n;
  const [first] = await opStore.readAhead(stream, erasedThrough, 1);
  if (first === undefined) return erasedThrough + 1n;
  const target = emittedStreamOf(stream, kind);
  const jumps = (await timelines?.jumps(target, 0n)) ?? [];
  const sinceMs = Date.parse(first.op?.wallClock ?? '') - SKEW_MS;
  const cause = await findCause(opStore, target, stream, sinceMs, [...jumps, ...skipped]);
  const erasures = cause ? sumErasures(await opStore.ends(await layouts.streamsOf(withoutPartition(stream)))) : 0n;
  return highest(erasedThrough + 1n, cause && cause.erasedThrough >= erasures ? cause.seq : 0n);
}
