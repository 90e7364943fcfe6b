/**
 * Erases what the projections of a table have emitted (PRJ-5). That follows the erasure of the table, so that no worker
 * can emit the same again. Workers emit nothing of later events until it is done. If it takes the records of events
 * that a partition has got meanwhile, they emit those again (libs/fold/emit/erased-records.ts).
 */
import { type OpStore, readEmittedEnd, readEmittedList, readEnd, sumErasures } from '@tidemark/op-store';
import { emittedOp, parseStreamName, streamName, withoutPartition } from '@tidemark/wire';
import type { ErasedOps } from '@tidemark/wire/responses';

/** The seq in the cause of a fence, which no event has. */
const FENCE_SEQ = 0n;

export class EmittedErasure {
  readonly #opStore: OpStore;
  readonly #source: string;
  readonly #streams: readonly string[];

  /** `streams` is the source, followed by its partitions. */
  constructor(opStore: OpStore, streams: readonly string[]) {
    this.#opStore = opStore;
    this.#source = streams[0]!;
    this.#streams = streams;
  }

  /**
   * Call this before the source is erased, so that its partitions emit nothing new until all of them are. `seenHeads`
   * are those at which the erasure was ordered, unless damaged.
   */
  async prepare(seenHeads: readonly bigint[]): Promise<void> {
    if (seenHeads.length === 0) return;
    const ends = await this.#opStore.ends(this.#streams);
    if (ends.every(({ erasedThrough }, at) => erasedThrough >= seenHeads[at]!)) return;
    for (const table of await this.#readTables()) await this.#fence(table, sumErasures(ends));
  }

  /** Call this when the source is erased. It is idempotent. */
  async finish(): Promise<ErasedOps[]> {
    const erased: ErasedOps[] = [];
    for (const table of await this.#readTables()) {
      const erasures = sumErasures(await this.#opStore.ends(this.#streams));
      // A repeat needs the fence too, because it cannot know how far the interrupted erasure had come.
      if (erasures > 0n) await this.#fence(table, erasures - 1n);
      const { stream, head, erasedThrough, cause } = await readEmittedEnd(this.#opStore, table);
      const isOld = cause !== null && withoutPartition(cause.stream) === this.#source && cause.erasedThrough < erasures;
      // The last erasure may have been interrupted, and a call with its head finishes it.
      const ops = await this.#opStore.erase(stream, isOld ? head : erasedThrough);
      const hasFence = ops > 0n && cause?.seq === FENCE_SEQ;
      if (isOld || ops > 0n) erased.push({ stream, erased: hasFence ? ops - 1n : ops });
    }
    return erased;
  }

  async #readTables(): Promise<string[]> {
    const topic = parseStreamName(this.#source);
    if (topic === null) return [];
    const { tables } = await readEmittedList(this.#opStore, this.#source);
    return tables.map((table) => streamName(topic.tenant, table));
  }

  /**
   * The erasure of an empty stream would not raise its floor, so a stalled worker could still append. Such a stream
   * first gets an op, which deletes a record that does not exist. Workers that have seen more than `erasures` wait
   * until it is erased.
   */
  async #fence(stream: string, erasures: bigint): Promise<void> {
    const { head, erasedThrough } = await readEnd(this.#opStore, stream);
    if (head > erasedThrough) return;
    const cause = { stream: this.#source, seq: FENCE_SEQ, erasedThrough: erasures };
    const op = emittedOp(parseStreamName(stream)!.table, 'tidemark:erasure', '', cause, '');
    await this.#opStore.appendIf(stream, [{ ...op, opType: 'delete', field: '', value: null }], head);
  }
}
