/**
 * Erases what the projections of a table have emitted (PRJ-5). That follows the erasure of the table, so that no worker
 * can emit the same again. Workers emit nothing of later events until it is done, so it never takes their records.
 */
import { type OpStore, readEmittedEnd, readEmittedList, readEnd, sumErasures } from '@tidemark/op-store';
import { emittedOp, parseStreamName, streamName, withoutPartition } from '@tidemark/wire';
import type { ErasedOps } from '@tidemark/wire/responses';

export class EmittedErasure {
  readonly #opStore: OpStore;
  readonly #source: string;
  readonly #streams: readonly string[];
  readonly #fenced = new Set<string>();
  /** The end of the erasure before this one, or null if this one has nothing to erase in the source. */
  #before: bigint | null = null;

  /** `streams` is the source, followed by its partitions. */
  constructor(opStore: OpStore, streams: readonly string[]) {
    this.#opStore = opStore;
    this.#source = streams[0]!;
    this.#streams = streams;
  }

  /** Call this before the source is erased. `seenHeads` are those at which that was ordered, unless damaged. */
  async prepare(seenHeads: readonly bigint[]): Promise<void> {
    if (seenHeads.length === 0) return;
    const ends = await this.#opStore.ends(this.#streams);
    if (ends.some(({ erasedThrough }, at) => erasedThrough < seenHeads[at]!)) this.#before = sumErasures(ends);
    for (const table of await this.#readTables()) await this.#fence(table);
  }

  /** Call this when the source is erased. It is idempotent. */
  async finish(): Promise<ErasedOps[]> {
    const erased: ErasedOps[] = [];
    for (const table of await this.#readTables()) {
      await this.#fence(table);
      const { stream, head, erasedThrough, cause } = await readEmittedEnd(this.#opStore, table);
      const erasures = sumErasures(await this.#opStore.ends(this.#streams));
      const isOld = cause !== null && withoutPartition(cause.stream) === this.#source && cause.erasedThrough < erasures;
      // The last erasure may have been interrupted, and a call with its head finishes it.
      const ops = await this.#opStore.erase(stream, isOld ? head : erasedThrough);
      if (isOld || ops > 0n) erased.push({ stream, erased: ops });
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
   * first gets an op, which deletes a record that does not exist.
   */
  async #fence(stream: string): Promise<void> {
    if (this.#before === null || this.#fenced.has(stream)) return;
    this.#fenced.add(stream);
    const { head, erasedThrough } = await readEnd(this.#opStore, stream);
    if (head > erasedThrough) return;
    const cause = { stream: this.#source, seq: 0n, erasedThrough: this.#before };
    const op = emittedOp(parseStreamName(stream)!.table, 'tidemark:erasure', '', cause, '');
    await this.#opStore.appendIf(stream, [{ ...op, opType: 'delete', field: '', value: null }], head);
  }
}
