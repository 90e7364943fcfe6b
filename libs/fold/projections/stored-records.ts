// Compares an epoch with the records in the log, after a restore or the loss of the views (PRJ-5).
import { highest } from '@tidemark/kernel';
import { type Gap, type Layouts, type OpStore, findCause, readEnd, sumErasures } from '@tidemark/op-store';
import type { StoredMark, Views } from '@tidemark/views';
import { I64_MAX, withoutPartition } from '@tidemark/wire';
import { EmitStarts } from './emit-starts.ts';
import { type AppendedRecords, emittedStreamOf } from './emitted-tables.ts';
import { projectedKinds } from './projections.ts';
import type { RecordTraces } from './record-trace.ts';

export interface EmitTimelines {
  /** The end of the last known jump, or 0 if there is none. */
  readonly base: bigint;
  refresh(): Promise<void>;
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
 * Call it after an append, and before the states are stored. Returns false if a restore has lost earlier records: the
 * trace then stays as it is, because it is the only sign of that.
 */
export async function traceRecords(
  options: StoredRecordsOptions,
  stream: string,
  shown: StoredMark,
  kind: string,
  { newest, firstCause, ownErasure }: AppendedRecords,
): Promise<boolean> {
  // The append may have been the first in a timeline that this worker does not know yet.
  await options.timelines?.refresh();
  if ((await findLoss(options, stream, shown, kind)) !== null) return false;
  const { traces } = new EmitStarts(options.views, stream, kind);
  if (ownErasure > 0n && ((await traces.read(shown.epoch)).erasure ?? 0n) < ownErasure) {
    await traces.write(shown.epoch, 'afterErasure', firstCause);
    await traces.write(shown.epoch, 'erasure', ownErasure);
  }
  await traces.write(shown.epoch, 'newest', newest);
  return true;
}

/**
 * Call it before any epoch of the stream passes a jump. If the restore has lost records of the shown epoch, it notes
 * where they begin, and then calls `rebuild`. Only a build that begins after that note can compute them again.
 * `hasForeign` says that some of them came from other code or voids.
 */
export async function repairLosses(
  options: StoredRecordsOptions,
  stream: string,
  shown: StoredMark,
  rebuild: (hasForeign: boolean) => Promise<void>,
): Promise<void> {
  const base = options.timelines?.base ?? 0n;
  const noted: RecordTraces[] = [];
  let hasForeign = false;
  for (const kind of projectedKinds(shown.revisions)) {
    const lostAfter = await findLoss(options, stream, shown, kind);
    if (lostAfter === null) continue;
    const starts = new EmitStarts(options.views, stream, kind);
    const cause = await findNewestCause(options, stream, shown, kind, [[lostAfter + 1n, I64_MAX]]);
    const trace = await starts.traces.read(shown.epoch);
    hasForeign ||= (trace.foreign ?? 0n) > lostAfter;
    const since = await starts.readSince(shown.epoch, trace);
    await starts.traces.write(shown.epoch, 'lostFrom', highest(cause, since, trace.afterErasure ?? 0n), base);
    noted.push(starts.traces);
  }
  if (noted.length > 0) await rebuild(hasForeign);
  // This comes last, so that all is done again after a crash.
  for (const traces of noted) await traces.write(shown.epoch, 'timeline', base);
}

/** Returns the seq of the emitted table after which a restore has lost records, until `repairLosses` has ended. */
export async function findLoss(
  { opStore, views, timelines }: StoredRecordsOptions,
  stream: string,
  shown: StoredMark,
  kind: string,
): Promise<bigint | null> {
  if (timelines?.lostAfter === undefined || shown.watermark.foldedThrough >= timelines.base) return null;
  const { newest, timeline = 0n, erasure = 0n } = await new EmitStarts(views, stream, kind).traces.read(shown.epoch);
  if (newest === undefined) return null;
  const target = emittedStreamOf(stream, kind);
  const lostAfter = await timelines.lostAfter(target, highest(newest, timeline));
  // An erasure since the newest record, such as one that is repeated after the restore, also covers the lost ones.
  return lostAfter === null || (await readEnd(opStore, target)).erasedThrough > erasure ? null : lostAfter;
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
