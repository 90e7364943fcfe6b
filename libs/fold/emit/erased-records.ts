/**
 * The erasure of a split table takes all that it has emitted, but one stream after the other. A partition that was
 * empty at first, or was erased early, can meanwhile get events that stay. Their records are emitted again (PRJ-5).
 *
 * An operator may also erase the records alone, and they must then stay away. So the trace has the erasures of the
 * source that its records have seen, and only a further one makes their erasure a loss.
 */
import { type Layouts, type OpStore, readEnd, sumErasures } from '@tidemark/op-store';
import type { StoredMark, Views } from '@tidemark/views';
import { parsePartitionName } from '@tidemark/wire';
import { EmitStarts } from './emit-starts.ts';
import { emittedStreamOf } from './emitted-tables.ts';
import { type TraceEnds, hasErasedRecords, isNewestErased } from './record-trace.ts';

export interface ErasedRecordsOptions {
  readonly opStore: Pick<OpStore, 'ends'>;
  readonly views: Views;
  readonly layouts: Pick<Layouts, 'streamsOf'>;
}

export interface RecordLoss {
  /** The records above this seq of the emitted table are lost. */
  readonly after: bigint;
  /** All events from this seq on are judged again. Without it, those from the cause of the first lost record on are. */
  readonly judgeFrom?: bigint;
  readonly ends: TraceEnds;
  /** What the trace gets when the loss is dealt with. */
  readonly settled: TraceEnds;
}

/** Finds the records of the shown epoch that an erasure has taken without their events. */
export async function findErasedRecords(
  { opStore, views, layouts }: ErasedRecordsOptions,
  stream: string,
  shown: StoredMark,
  kind: string,
): Promise<RecordLoss | null> {
  const partition = parsePartitionName(stream);
  if (partition === null) return null;
  const ends = await new EmitStarts(views, stream, kind).trace.readEnds(shown.epoch);
  const { erasedThrough: erasure } = await readEnd(opStore, emittedStreamOf(stream, kind));
  if (!isNewestErased(ends, erasure)) return null;
  const sources = await opStore.ends(await layouts.streamsOf(partition.table));
  const sourceErasures = sumErasures(sources);
  const erasedThrough = sources.find((end) => end.stream === stream)?.erasedThrough ?? 0n;
  const areEventsErased = erasedThrough > (shown.notes?.erasedThrough ?? 0n);
  if (areEventsErased || !hasErasedRecords(ends, erasure, sourceErasures)) return null;
  // The repair tells no void, and a void can give a record to an event that had none.
  return { after: 0n, judgeFrom: erasedThrough + 1n, ends, settled: { sourceErasures } };
}
