/** What the relay refuses on a table with partitions, because it would reach only the old stream (PAR-6). */
import { Fault, type FaultDetail } from '@tidemark/kernel';
import type { Layouts, OpStore } from '@tidemark/op-store';
import { idempotencyKey, type Op, parseStreamName, partitionName, partitionOfKey } from '@tidemark/wire';
import { type EventLog, withAppend } from './stream-intake.ts';

/** A 409 that sends the caller to the partitions. */
export class Partitioned extends Fault {
  readonly partitions: number;
  /** See `Loss`. */
  readonly lostAfter: bigint | undefined;

  constructor(table: string, partitions: number, advice: string, detail: FaultDetail & { lostAfter?: bigint } = {}) {
    const names = [1, partitions].map((nth) => partitionName(table, nth, partitions)).join(' to ');
    super('conflict', `${table} is split into the partitions ${names}: ${advice}`, detail);
    this.partitions = partitions;
    this.lostAfter = detail.lostAfter;
  }
}

/** Throws {@link Partitioned} if the stream is a split table. */
export async function refuseIfSplit(
  layouts: Layouts,
  stream: string,
  advice: string,
  detail?: FaultDetail,
): Promise<void> {
  const layout = await layouts.of(stream);
  if (layout !== null) throw new Partitioned(stream, layout.partitions, advice, detail);
}

/** Wraps the log of pushes. Of plain pushes to a table, only those that change a record cost a read. */
export function guardingPartitions(log: EventLog, layouts: Layouts, ids: Pick<OpStore, 'seqOf'>): EventLog {
  const refuseLayout = async (stream: string): Promise<void> => {
    if ((await layouts.tableOfLayout(stream)) !== null)
      throw new Fault('conflict', `${stream} holds the layout of a table, and takes no pushes: nothing was stored`);
  };
  const guarded = withAppend(log, async (stream, ops, unwanted) => {
    await refuseLayout(stream);
    await refuseMisplaced(layouts, ids, stream, ops);
    return log.append(stream, ops, unwanted);
  });
  const appendIf: EventLog['appendIf'] = async (stream, ...push) => {
    await refuseLayout(stream);
    await refuseIfSplit(layouts, stream, 'it has no single head, so nothing was stored; push to a partition');
    return log.appendIf(stream, ...push);
  };
  return { ...guarded, appendIf };
}

/** In the old stream, an op that deletes or replaces a partition's record would succeed without any effect. */
async function refuseMisplaced(
  layouts: Layouts,
  ids: Pick<OpStore, 'seqOf'>,
  stream: string,
  ops: readonly Op[],
): Promise<void> {
  const topic = parseStreamName(stream);
  if (topic === null) return;
  const changes = ops.filter((op) => op.targetKind === topic.table && (op.opType === 'delete' || op.field === 'body'));
  const [, ...partitions] = changes.length > 0 ? await layouts.streamsOf(stream) : [];
  if (partitions.length === 0) return;
  for (const { targetId } of changes) {
    const key = idempotencyKey(topic.tenant, topic.table, targetId);
    const places: [stream: string, opId: string][] = [[partitionOfKey(stream, key, partitions.length), key]];
    // A record with a very long id, or with none, is named by its op id.
    if (/^[0-9a-f]{32}$/.test(targetId)) places.push([partitionOfKey(stream, targetId, partitions.length), targetId]);
    else if (/:[\d-]+$/.test(targetId)) for (const partition of partitions) places.push([partition, targetId]);
    for (const [partition, opId] of places)
      if ((await ids.seqOf(partition, opId)) !== null)
        throw new Fault('invalid', `the record ${JSON.stringify(targetId)} is in ${partition}: push its op there`);
  }
}
