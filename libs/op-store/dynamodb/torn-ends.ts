import { type Clock, highest, lowest, LruMap, mapConcurrent } from '@tidemark/kernel';
import {
  type ArchiveReader,
  type Gap,
  type LifetimeStore,
  type Segment,
  type StreamLifetime,
  untilSaved,
} from '../lifetime.ts';
import { Items } from './items.ts';
import { type OpIdClaim, claimItem, toSeq } from './op-row.ts';
import type { OpsTable, QueriedPage } from './ops-table.ts';

/** More than a stream takes in a second. */
const END_OPS = 1000;
/** A page may end before 1 MB, and even a full one covers only a few seconds of a busy stream. */
const END_PAGES = 5;
const STREAMS_MAX = 10_000;
/** A relay of another make may still fill a hole. */
const HOLES_MS = 60_000;
const CALLS_MAX = 8;

/**
 * A backup has each item as of a moment of its own, usually much less than a second apart. So among the last ops before
 * a restore some may be missing, and some may lack their claims (LIF-13). The registry is from a later second, and may
 * have listed or cut ops that the ops table never had.
 *
 * A missing op gets no claim back if retention had deleted it, or if its segment is damaged. A repeat is stored again.
 */
export class TornEnds {
  readArchive: ArchiveReader = async () => [];
  readonly #table: OpsTable;
  readonly #lifetime: LifetimeStore;
  /** A lifetime as it is stored. */
  readonly #stored: (stream: string) => Promise<StreamLifetime>;
  readonly #clock: Clock;
  /** The base for which `claim` has run, by stream. */
  readonly #claimed = new LruMap<string, bigint>(STREAMS_MAX);
  readonly #holes = new LruMap<string, { readonly holes: readonly Gap[]; readonly untilMs: number }>(STREAMS_MAX);

  constructor(
    table: OpsTable,
    lifetime: LifetimeStore,
    stored: (stream: string) => Promise<StreamLifetime>,
    clock: Clock,
  ) {
    this.#stored = stored;
    this.#clock = clock;
    this.#table = table;
    this.#lifetime = lifetime;
  }

  /**
   * A segment that goes beyond the newest op of the table, or a cut that has reached it, is from after its backup, and
   * has ops without claims. So these segments leave the list, and the floor goes back below them: `recover` appends
   * their ops. Answers `state` itself if there are none.
   */
  async withoutLaterSegments(stream: string, state: StreamLifetime, base: bigint): Promise<StreamLifetime> {
    const gone = highest(state.erasedThrough, state.ruleDeletedThrough);
    if (state.listed <= gone || state.listed > base) return state;
    const top = await this.#table.top(stream);
    if (top > base) {
      // The first append may have come after `state` was read, and has stored the shorter list.
      const now = await this.#stored(stream);
      return now.version === state.version ? state : now;
    }
    if (top > state.floor && top >= state.listed) return state;
    const from = highest(top > state.floor ? top : top - 1n, gone, (await this.#table.removed(stream)).truncated);
    let later = await this.#listedAbove(stream, from, state);
    if (later[0] === undefined || later[0].after > from) return state;
    // If the backup lacks one of them, the sums cannot be corrected: all segments above the floor go.
    if (from > state.floor && later.some(({ last }, at) => last !== (later[at + 1]?.after ?? state.listed)))
      later = await this.#listedAbove(stream, state.floor, state);
    const { after: listed, prev: chain } = later[0] ?? { after: state.listed, prev: state.chain };
    let { archivedOps, keptOps, keptBytes } = state;
    for (const { last, ops, bytes } of later)
      if (last <= state.floor) archivedOps -= ops;
      else [keptOps, keptBytes] = [keptOps - ops, keptBytes - bytes];
    const floor = lowest(state.floor, listed);
    return {
      ...state,
      floor,
      listed,
      chain,
      archivedOps,
      lookAt: 0n,
      ...(listed > floor ? { keptOps, keptBytes } : { keptOps: 0, keptBytes: 0 }),
      idsForgottenThrough: lowest(state.idsForgottenThrough, floor),
      floors: state.floors.filter(({ seq }) => seq <= floor),
    };
  }

  async #listedAbove(stream: string, seq: bigint, { listed }: StreamLifetime): Promise<Segment[]> {
    const segments: Segment[] = [];
    for (let at = seq; at < listed;) {
      const segment = await this.#lifetime.segmentAbove(stream, at);
      if (segment === null || segment.last > listed) break;
      segments.push(segment);
      at = segment.last;
    }
    return segments;
  }

  /**
   * Gives the last ops their claims back, and stores a list that got shorter: after an append nothing would show that
   * it has to. Call it before the stream's first round, cut and removal in a timeline. Idempotent.
   */
  async claim(stream: string, base: bigint): Promise<void> {
    if (base <= (this.#claimed.get(stream) ?? 0n)) return;
    await untilSaved(async () => {
      const stored = await this.#stored(stream);
      const state = await this.withoutLaterSegments(stream, stored, base);
      return state === stored || this.#lifetime.save(stream, state);
    });
    const top = await this.#table.top(stream);
    if (top > 0n && top <= base) await this.#claimThrough(stream, top);
    this.#claimed.set(stream, base);
  }

  async #claimThrough(stream: string, top: bigint): Promise<void> {
    // The floor of the registry is not used, because it may have passed these ops after the backup.
    const { truncated } = await this.#table.removed(stream);
    const { erasedThrough, ruleDeletedThrough, idsForgottenThrough, floor } = await this.#lifetime.stream(stream);
    const after = highest(truncated, erasedThrough);
    const { items, isLast } = await this.#readEnd(stream, after, top);
    const ops = items.flatMap((item) => (item['op_id']?.S ? { opSeq: toSeq(item), opId: item['op_id'].S } : []));
    const from = highest(isLast ? after : toSeq(items.at(-1)!), ruleDeletedThrough, idsForgottenThrough);
    ops.push(...(await this.#onlyInArchive(stream, from, floor, items.map(toSeq))));
    const claimed = await this.#lifetime.seqsOf(
      stream,
      ops.map(({ opId }) => opId),
    );
    // A lower seq: the round had moved a void claim.
    const torn = ops.filter(({ opSeq, opId }) => (claimed.get(opId)?.[0] ?? 0n) < opSeq);
    if (torn.length > 0) await this.#write(stream, torn);
  }

  /** The ops that a backup may have torn, descending. */
  async #readEnd(stream: string, after: bigint, through: bigint): Promise<QueriedPage> {
    let end = await this.#table.lastOps(stream, after, through, END_OPS);
    for (let pages = 1; pages < END_PAGES && !end.isLast && end.items.length < END_OPS; pages++) {
      const next = await this.#table.lastOps(stream, after, toSeq(end.items.at(-1)!) - 1n, END_OPS - end.items.length);
      end = { items: [...end.items, ...next.items], isLast: next.isLast };
    }
    return end;
  }

  async #write(stream: string, claims: readonly OpIdClaim[]): Promise<void> {
    const table = new Items(this.#table.client, this.#table.name);
    const itemOf = (claim: OpIdClaim) => claimItem(stream, claim.opId, claim.opSeq);
    try {
      await mapConcurrent(claims.map(itemOf), CALLS_MAX, (item) =>
        table.put(item, {
          ConditionExpression: 'attribute_not_exists(stream_id) OR (op_id = :id AND op_seq < :seq)',
          ExpressionAttributeValues: { ':id': item['op_id']!, ':seq': item['op_seq']! },
        }),
      );
    } finally {
      // An erasure may have come and gone meanwhile.
      const { erasedThrough } = await this.#lifetime.stream(stream);
      const erased = claims.filter(({ opSeq }) => opSeq <= erasedThrough);
      await mapConcurrent(erased.map(itemOf), CALLS_MAX, (item) => table.remove(item, 'op_seq'));
    }
  }

  /**
   * Ops that the backup tore out, and that a later cut has archived. Readers get them, so they need their claims.
   * `stored` descends.
   */
  async #onlyInArchive(stream: string, after: bigint, floor: bigint, stored: readonly bigint[]): Promise<OpIdClaim[]> {
    const has = new Set(stored);
    const found: OpIdClaim[] = [];
    for (let at = after; at < floor;) {
      // They are close below a stored op. Without this a lost counter would have the whole archive read.
      at = highest(at, (stored.findLast((seq) => seq > at) ?? floor) - BigInt(END_OPS));
      const segment = at < floor ? await this.#lifetime.segmentAbove(stream, at) : null;
      if (segment === null || segment.last > floor) break;
      if (lacksOps(has, segment, at))
        for (const { seq, op } of await this.readArchive(stream, segment))
          if (seq > at && !has.has(seq)) found.push({ opSeq: seq, opId: op.opId });
      at = segment.last;
    }
    return found;
  }

  /** See TwoPhaseLifetimeStore.holes. */
  async holes(stream: string, after: bigint, last: bigint): Promise<readonly Gap[]> {
    const key = `${after} ${last} ${stream}`;
    const [known, nowMs] = [this.#holes.get(key), this.#clock.monotonic()];
    if (known !== undefined && nowMs < known.untilMs) return known.holes;
    const holes = await this.#findHoles(stream, highest(after, last - BigInt(END_OPS)), last);
    this.#holes.set(key, { holes, untilMs: holes.length > 0 ? nowMs + HOLES_MS : Infinity });
    return holes;
  }

  async #findHoles(stream: string, after: bigint, last: bigint): Promise<Gap[]> {
    const { items, isLast } = await this.#readEnd(stream, after, last);
    const seqs = items.map(toSeq).toReversed();
    // The floor is read after the ops, so that a cut in between is not mistaken for holes.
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

/** Whether the segment has an op above `after` that is not `stored`. */
function lacksOps(stored: ReadonlySet<bigint>, { last, burned = [] }: Segment, after: bigint): boolean {
  for (let seq = after + 1n; seq <= last; seq++) {
    const gap = burned.find(([from, to]) => from <= seq && seq <= to);
    if (gap !== undefined) seq = gap[1];
    else if (!stored.has(seq)) return true;
  }
  return false;
}
