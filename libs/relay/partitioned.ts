/** What the relay refuses on a table with partitions, because it would reach only the old stream (PAR-6). */
import { Fault, type FaultDetail } from '@tidemark/kernel';
import type { Layouts, OpStore } from '@tidemark/op-store';
import { idempotencyKey, type Op, parseLayoutName, parseStreamName, partitionName } from '@tidemark/wire';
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
    if ((await layouts.of(parseLayoutName(stream) ?? '')) !== null)
      throw new Fault('conflict', `${stream} holds the layout of a table, and accepts no pushes: nothing was stored`);
  };
  const guarded = withAppend(log, async (stream, ops, signal) => {
    await refuseLayout(stream);
    await refuseMisplaced(layouts, ids, stream, ops);
    return log.append(stream, ops, signal);
  });
  const appendIf: EventLog['appendIf'] = async (stream, ...push) => {
    await refuseLayout(stream);
    await refuseIfSplit(layouts, stream, 'it has no single head, so nothing was stored; push to a partition');
    return log.appendIf(stream, ...push);
  };
  return { ...guarded, appendIf };
}

/**
 * In the old stream, an op on a partition's record would succeed without any effect. An op id in the old stream proves
 * that its event is in no partition (PAR-1). If ids expire, a record's id does not tell its op id, so the caller must.
 */
async function refuseMisplaced(
  layouts: Layouts,
  ids: Pick<OpStore, 'seqOf'>,
  stream: string,
  ops: readonly Op[],
): Promise<void> {
  const topic = parseStreamName(stream);
  if (topic === null) return;
  const changes = ops.filter((op) => op.targetKind === topic.table && !op.extra.includes('"old_stream":true'));
  if (changes.length === 0 || (await layouts.of(stream)) === null) return;
  for (const id of new Set(changes.map(({ targetId }) => targetId))) {
    // A record with a very long id, or with none, is named by its op id.
    if ((await ids.seqOf(stream, idempotencyKey(topic.tenant, topic.table, id))) ?? (await ids.seqOf(stream, id)))
      continue;
    const fix = `push to the "stream" that the record names; if that is ${stream}, add "old_stream": true to the op`;
    throw new Fault('invalid', `nothing was stored, because ${JSON.stringify(id)} may be in a partition: ${fix}`);
  }
}
