// Compares an epoch with the records in the log, after a restore, an erasure or the loss of the views (PRJ-5).
import { highest, lowest } from '@tidemark/kernel';
import { type Gap, type Layouts, type OpStore, findCause, readEnd, sumErasures } from '@tidemark/op-store';
import type { StoredMark, Views } from '@tidemark/views';
import { I64_MAX, parsePartitionName, withoutPartition } from '@tidemark/wire';
import { EmitStarts, statesThrough } from './emit-starts.ts';
import { emittedStreamOf } from './emitted-tables.ts';
import type { RecordLoss } from './erased-records.ts';
import { ANY_KEY } from '../projections/failures.ts';
import { projectedKinds } from '../projections/projections.ts';
import type { RecordTrace, TraceEnds, TracedRecord, YieldNow } from './record-trace.ts';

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
  readonly yieldNow?: YieldNow;
}

/** How far the clocks of ingest and workers may differ. Beyond it, more events are judged again. */
const SKEW_MS = 60_000;

/**
 * Call it after an append, and before the states are stored. Returns false if a restore has lost earlier records: the
 * trace then stays as it is, because it is the only sign of that. It also returns false if the records of a partition
 * were erased before their trace was stored, because another worker may then have missed that loss.
 */
export async function traceRecords(
  options: StoredRecordsOptions,
  stream: string,
  shown: StoredMark,
  kind: string,
  records: readonly TracedRecord[],
  erasure: bigint,
): Promise<boolean> {
  // The append may have been the first in a timeline that this worker does not know yet.
  await options.timelines?.refresh();
  if ((await findLoss(options, stream, shown, kind)) !== null) return false;
  const newest = records.reduce((high, { seq }) => highest(high, seq), 0n);
  await new EmitStarts(options.views, stream, kind).trace.add(
    shown.epoch,
    { newest, ...(erasure > 0n && { erasure }) },
    records,
  );
  if (parsePartitionName(stream) === null) return true;
  return (await readEnd(options.opStore, emittedStreamOf(stream, kind))).erasedThrough <= erasure;
}

/**
 * If `find` says that records of the shown epoch are lost but not their events, this notes them, and then calls
 * `rebuild` with the first such event. Only a build that begins after that note judges them again. Returns whether it
 * has called `rebuild`.
 */
export async function repairLosses(
  options: StoredRecordsOptions,
  stream: string,
  shown: StoredMark,
  find: typeof findLoss,
  rebuild: (firstCause: bigint) => Promise<void>,
): Promise<boolean> {
  const settled = new Map<RecordTrace, TraceEnds>();
  let firstCause = I64_MAX;
  for (const kind of projectedKinds(shown.revisions)) {
    const loss = await find(options, stream, shown, kind);
    if (loss === null) continue;
    const jumps = (await options.timelines?.jumps(stream, 0n)) ?? [];
    const starts = new EmitStarts(options.views, stream, kind);
    for await (const page of starts.trace.readRecords(loss.after, loss.ends)) {
      // A lost event is judged when it is resent.
      const records = page.filter(({ cause }) => !jumps.some(([from, to]) => from <= cause && cause <= to));
      await starts.noteLost(shown.epoch, records);
      firstCause = records.reduce((low, { cause }) => lowest(low, cause), firstCause);
      await options.yieldNow?.();
    }
    if (loss.judgeFrom !== undefined) {
      await starts.noteLost(shown.epoch, [{ key: ANY_KEY, cause: loss.judgeFrom }]);
      firstCause = lowest(firstCause, loss.judgeFrom);
    }
    await starts.trace.add(shown.epoch, { judged: statesThrough(shown) });
    settled.set(starts.trace, loss.settled);
  }
  if (firstCause < I64_MAX) await rebuild(firstCause);
  // This comes last, so that all is done again after a crash.
  for (const [trace, ends] of settled) await trace.add(shown.epoch, ends);
  return firstCause < I64_MAX;
}

/** Says after which seq of the emitted table a restore has lost records, until `repairLosses` has ended. */
export async function findLoss(
  { opStore, views, timelines }: StoredRecordsOptions,
  stream: string,
  shown: StoredMark,
  kind: string,
): Promise<RecordLoss | null> {
  if (timelines?.lostAfter === undefined || shown.watermark.foldedThrough >= timelines.base) return null;
  const settled = { timeline: timelines.base };
  const ends = await new EmitStarts(views, stream, kind).trace.readEnds(shown.epoch);
  const { newest, timeline = 0n, erasure = 0n } = ends;
  if (newest === undefined) return null;
  const target = emittedStreamOf(stream, kind);
  const after = await timelines.lostAfter(target, highest(newest, timeline));
  // An erasure since the newest record, such as one that is repeated after the restore, also covers the lost ones.
  return after === null || (await readEnd(opStore, target)).erasedThrough > erasure ? null : { after, ends, settled };
}

/**
 * Returns the seq of the event that caused the stream's newest record, or 0. A partition has no record that is older
 * than its first event, so a new one searches little.
 */
export async function findNewestCause(
  { opStore, layouts, timelines }: StoredRecordsOptions,
  stream: string,
  mark: StoredMark,
  kind: string,
): Promise<bigint> {
  const erasedThrough = mark.notes?.erasedThrough ?? 0n;
  const [first] = await opStore.readAhead(stream, erasedThrough, 1);
  if (first === undefined) return 0n;
  const target = emittedStreamOf(stream, kind);
  const jumps = (await timelines?.jumps(target, 0n)) ?? [];
  const sinceMs = Date.parse(first.op?.wallClock ?? '') - SKEW_MS;
  const cause = await findCause(opStore, target, stream, sinceMs, jumps);
  const erasures = cause ? sumErasures(await opStore.ends(await layouts.streamsOf(withoutPartition(stream)))) : 0n;
  return cause && cause.erasedThrough >= erasures ? cause.seq : 0n;
}
