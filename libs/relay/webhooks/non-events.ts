/** Decides which ops a webhook of single events passes without a request, because they are not events (CON-3). */
import { asFault } from '@tidemark/kernel';
import type { SequencedOp } from '@tidemark/op-store';
import { type Op, isEventOf, parseStreamName, withoutPartition } from '@tidemark/wire';
import { BATCH_OPS_MAX, type WebhookBatch, type BatchLog, readRange } from './batch.ts';
import { type Payload, payloadOf } from './payload.ts';

const tableOf = (stream: string): string | undefined => parseStreamName(withoutPartition(stream))?.table;

const isOnRecord = (op: Op, stream: string): boolean => op.domain === 'event' && op.targetKind === tableOf(stream);

/** An event without a value has no body to send. */
const isEvent = (op: Op, stream: string): boolean => isEventOf(tableOf(stream), op) && op.value !== null;

/**
 * True if the op alone shows that it needs no request. A vendor sends nothing but events. Any other webhook also sends
 * a pushed op that has its fields, because receivers may rely on those.
 */
export function isPassedOver(sequencedOp: SequencedOp, stream: string, payload: Payload | undefined): boolean {
  if (payload === undefined || isEvent(sequencedOp.op, stream)) return false;
  if (payload.vendor !== undefined) return true;
  return (
    (sequencedOp.op.opType === 'delete' || isOnRecord(sequencedOp.op, stream)) &&
    payloadOf(sequencedOp, payload).kind === 'unfit'
  );
}

/**
 * Recognises other ops that were pushed to a table. In an application's own stream such ops are the events, which a
 * misspelt field must not drop. A name like `shop.orders` fits both, so only an event in the stream proves a table.
 * So an op that is about none of the table's records stops the webhook while no event is within a page of it.
 */
export class StrayOps {
  readonly #log: BatchLog;
  readonly #stream: string;
  #isTable = false;

  constructor(log: BatchLog, stream: string) {
    this.#log = log;
    this.#stream = stream;
  }

  /** True if the batch is one op of a table that lacks the fields and is no event. Throws the faults of the log. */
  async isStray(batch: WebhookBatch, bytesMax: number): Promise<boolean> {
    if (batch.ops !== 1 || batch.content.kind !== 'unfit') return false;
    if (tableOf(this.#stream) === undefined) return false;
    if (this.#hasEvent(await readRange(this.#log, this.#stream, batch))) return false;
    const earlier = batch.after > BATCH_OPS_MAX ? batch.after - BigInt(BATCH_OPS_MAX) : 0n;
    for (const after of [batch.last, earlier]) this.#isTable ||= await this.#hasEventAfter(after, bytesMax);
    return this.#isTable;
  }

  async #hasEventAfter(after: bigint, bytesMax: number): Promise<boolean> {
    try {
      const page = await this.#log.read(this.#stream, after, BATCH_OPS_MAX, bytesMax);
      return this.#hasEvent(page.ops);
    } catch (thrown) {
      if (asFault(thrown).code === 'gone') return false;
      throw thrown;
    }
  }

  #hasEvent(ops: readonly SequencedOp[]): boolean {
    return ops.some(({ op }) => isEvent(op, this.#stream));
  }
}
