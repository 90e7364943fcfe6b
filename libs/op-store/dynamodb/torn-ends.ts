import { inParallel } from '@tidemark/driver/dynamodb';
import { type Clock, highest, LruMap } from '@tidemark/kernel';
import { claimSeq } from '@tidemark/wire';
import type { Gap, LifetimeStore } from '../lifetime.ts';
import { Items } from './items.ts';
import { itemKey, toSeq } from './op-row.ts';
import type { OpsTable } from './ops-table.ts';

/** These, or one Query's megabyte of them, are more than a stream takes in a second. */
const END_OPS = 1000;
const STREAMS_MAX = 10_000;
/** A relay of another make may still fill a hole. */
const HOLES_MS = 60_000;
const CALLS_MAX = 8;

/**
 * A backup has each item as of a moment of its own, usually much less than a second apart. So among the last ops before a restore some may
 * be missing, and some may lack their claims (LIF-13).
 */
export class TornEnds {
  readonly #table: OpsTable;
  readonly #lifetime: LifetimeStore;
  readonly #clock: Clock;
  /** By stream, the base for which `claim` has run. */
  readonly #claimed = new LruMap<string, bigint>(STREAMS_MAX);
  readonly #holes = new LruMap<string, { readonly holes: readonly Gap[]; readonly untilMs: number }>(STREAMS_MAX);

  constructor(table: OpsTable, lifetime: LifetimeStore, clock: Clock) {
    this.#clock = clock;
    this.#table = table;
    this.#lifetime = lifetime;
  }

  /** Gives those ops their claims back. Call it before the stream's first round and first cut in a timeline. Idempotent. */
  async claim(stream: string, base: bigint): Promise<void> {
    if (base <= (this.#claimed.get(stream) ?? 0n)) return;
    const top = await this.#table.top(stream);
    if (top > 0n && top <= base) await this.#claimThrough(stream, top);
    this.#claimed.set(stream, base);
  }

  async #claimThrough(stream: string, top: bigint): Promise<void> {
    const { floor, erasure } = await this.#lifetime.stream(stream);
    const { items } = await this.#table.lastOps(stream, highest(floor, erasure), top, END_OPS);
    const ops = items.flatMap((item) => (item['op_id']?.S ? { seq: toSeq(item), opId: item['op_id'].S } : []));
    const claimed = await this.#lifetime.seqsOf(
      stream,
      ops.map(({ opId }) => opId),
    );
    // A lower seq: the round had moved a void claim.
    const torn = ops.filter(({ seq, opId }) => (claimed.get(opId)?.[0] ?? 0n) < seq);
    const table = new Items(this.#table.client, this.#table.name);
    await inParallel(torn, CALLS_MAX, ({ seq, opId }) => {
      const [op_id, op_seq] = [{ S: opId }, { N: String(seq) }];
      return table.put(
        { ...itemKey(stream, claimSeq(opId)), op_id, op_seq },
        {
          ConditionExpression: 'attribute_not_exists(stream_id) OR (op_id = :id AND op_seq < :seq)',
          ExpressionAttributeValues: { ':id': op_id, ':seq': op_seq },
        },
      );
    });
  }

  /** See LifetimeStore.holes. */
  async holes(stream: string, after: bigint, last: bigint): Promise<readonly Gap[]> {
    const key = `${after} ${last} ${stream}`;
    const [known, nowMs] = [this.#holes.get(key), this.#clock.monotonic()];
    if (known !== undefined && nowMs < known.untilMs) return known.holes;
    const holes = await this.#findHoles(stream, highest(after, last - BigInt(END_OPS)), last);
    this.#holes.set(key, { holes, untilMs: holes.length > 0 ? nowMs + HOLES_MS : Infinity });
    return holes;
  }

  async #findHoles(stream: string, after: bigint, last: bigint): Promise<Gap[]> {
    const { items, isLast } = await this.#table.lastOps(stream, after, last, END_OPS);
    const seqs = items.map(toSeq).toReversed();
    // After the ops, so that a cut in between is not taken for holes.
    const { floor } = await this.#lifetime.stream(stream);
    const holes: Gap[] = [];
    let at = isLast ? after : seqs[0]!;
    while (at < floor && at < last) {
      const segment = await this.#lifetime.segmentAbove(stream, at);
      const isCut = segment !== null && segment.last <= floor;
      for (const [from, to] of (isCut && segment.burned) || [])
        if (to > at && to < last) holes.push([highest(from, at + 1n), to]);
      at = isCut ? segment.last : floor;
    }
    for (const seq of seqs) {
      if (seq > at + 1n) holes.push([at + 1n, seq - 1n]);
      at = highest(at, seq);
    }
    return holes;
  }
}
