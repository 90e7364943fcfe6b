import { TransactGetItemsCommand } from '@aws-sdk/client-dynamodb';
import { responseKindOf, cancellationReasons, mapError, PASSING_REASONS } from '@tidemark/driver/dynamodb';
import { backoffMs, Fault, type Logger, type Runtime } from '@tidemark/kernel';
import { opTextBytes } from '@tidemark/wire';
import { type ReadPage, seen, type SeenOp, type SequencedOp } from '../port.ts';
import { type BurnedMemory, type HoleGroup, groupsOf, type HoleRun, type ShownOp, shownRange } from './holes.ts';
import type { DynamoLifetime } from './lifetime.ts';
import type { OlderRelays } from './older-relays.ts';
import { COUNTER_SEQ, isCorrupt, type Item, itemKey, toCounter, toSeq, toSequencedOp } from './op-row.ts';
import type { OpsTable } from './ops-table.ts';
import type { DynamoMetrics } from './report.ts';

export interface PageReadOptions extends Runtime {
  readonly table: OpsTable;
  readonly lifetime?: DynamoLifetime | undefined;
  readonly log: Pick<Logger, 'info' | 'warn'>;
  readonly metrics: DynamoMetrics;
  readonly burned: BurnedMemory;
  readonly olderRelays: OlderRelays;
  readonly longRuns: boolean;
  readonly patienceMs: number;
}

/** A read that has judged holes for this long returns what it has (RLY-9). */
const JUDGING_MS_MAX = 2000;

const HOLE_BACKOFF = { baseMs: 10, ceilingMs: 100 };

/**
 * Ops above `after`, up to the first hole that is not proved burned. At a hole that may still be filled the read waits
 * up to `patienceMs` before the page ends there. The page also ends before an op that cannot be read; fault `corrupt`
 * only when that op is the first. `next` may be a burned seq. Holes are counted from the cursor on, across the pages of
 * the table's Queries.
 */
export async function read(
  options: PageReadOptions,
  stream: string,
  after: bigint,
  limit: number,
  bytesMax: number,
): Promise<ReadPage> {
  const { table, clock, sleeper, random, patienceMs } = options;
  const page = new Page(after > 0n ? after : 0n, limit, bytesMax);
  let judgingEndsAtMs: number | undefined;
  const endsAtMs = (): number => (judgingEndsAtMs ??= clock.monotonic() + JUDGING_MS_MAX);
  let patienceEndsAtMs: number | undefined;
  for (let waits = 0; page.missing > 0;) {
    const { items, isLast } = await table.opsAbove(stream, page.through, page.missing);
    const ops = page.fitting(readable(items, page.ops.length > 0));
    const shown = ops.map(({ seq, op }) => ({ seq, bytes: opTextBytes(op) }));
    const { through, end } = await judgeHoles(options, stream, page.through, shown, endsAtMs);
    page.add(ops, through);
    if (end === 'all' && !isLast && ops.length === items.length) continue;
    if (end !== 'hole') break;
    const leftMs = (patienceEndsAtMs ??= clock.monotonic() + patienceMs) - clock.monotonic();
    if (leftMs <= 0) break;
    await sleeper.sleep(Math.min(leftMs, backoffMs(waits++, HOLE_BACKOFF, random)));
  }
  return { ops: page.ops, next: page.through > after && page.through > 0n ? page.through : after };
}

/** The ops before the first one that cannot be read. Throws if there is no op before that one. */
function readable(items: readonly Item[], isBehindOthers: boolean): readonly SequencedOp[] {
  const ops: SequencedOp[] = [];
  for (const item of items) {
    try {
      ops.push(toSequencedOp(item));
    } catch (thrown) {
      if (isCorrupt(thrown) && (isBehindOthers || ops.length > 0)) break;
      throw thrown;
    }
  }
  return ops;
}

class Page {
  readonly ops: SequencedOp[] = [];
  /** The last op or burned seq of the page. */
  through: bigint;
  readonly #limit: number;
  readonly #bytesMax: number;
  #bytes = 0;

  constructor(after: bigint, limit: number, bytesMax: number) {
    this.through = after;
    this.#limit = limit;
    this.#bytesMax = bytesMax;
  }

  get missing(): number {
    return this.#limit - this.ops.length;
  }

  /** The first ops, as many as fit; always the first op of the page. */
  fitting(ops: readonly SequencedOp[]): readonly SequencedOp[] {
    let bytes = this.#bytes;
    let count = 0;
    for (const { op } of ops) {
      bytes += opTextBytes(op);
      if (bytes > this.#bytesMax && this.ops.length + count > 0) break;
      count++;
    }
    return ops.slice(0, count);
  }

  add(ops: readonly SequencedOp[], through: bigint): void {
    for (const sequencedOp of ops) {
      if (sequencedOp.seq > through) break;
      this.ops.push(sequencedOp);
      this.#bytes += opTextBytes(sequencedOp.op);
    }
    this.through = through;
  }
}

/** What Queries show, holes or not. While a transaction is being committed they may show some of its ops. */
export async function readAhead(
  table: OpsTable,
  stream: string,
  after: bigint,
  limit: number,
  bytesMax: number,
): Promise<readonly SeenOp[]> {
  const ops: SeenOp[] = [];
  let bytes = 0;
  for (let from = after > 0n ? after : 0n; ops.length < limit;) {
    const { items, isLast } = await table.opsAbove(stream, from, limit - ops.length);
    for (const seenOp of items.map((item) => seen(toSeq(item), () => toSequencedOp(item)))) {
      bytes += seenOp.op === null ? 0 : opTextBytes(seenOp.op);
      if (bytes > bytesMax && ops.length > 0) return ops;
      ops.push(seenOp);
      from = seenOp.seq;
    }
    if (isLast || items.length === 0) break;
  }
  return ops;
}

/** Seqs that one TransactGetItems reads beside the counter. */
const TAIL_SEQS_MAX = 99n;

/**
 * If there is an op above, it is the witness, as for a page (judgeHoles). Otherwise only the counter can prove that the
 * seqs were given: it is read in one snapshot with them, and a transaction that is to write one of them would have to
 * find the counter below it. Nothing is proved while they are busy.
 */
export async function burnedThrough(options: PageReadOptions, stream: string, after: bigint): Promise<bigint> {
  const { table, burned, clock } = options;
  const from = after > 0n ? after : 0n;
  if (options.olderRelays.mayFillHoles && (await settledOf(options, stream, from)) <= from) return after;
  const known = burned.of(stream).around(from + 1n)?.to ?? from;
  const [above] = await table.seqsAbove(stream, from, 1);
  if (above !== undefined) {
    const endsAtMs = clock.monotonic() + JUDGING_MS_MAX;
    const { through } = await judgeHoles(options, stream, from, [{ seq: above, bytes: 0 }], () => endsAtMs);
    const proved = through < above ? through : above - 1n;
    return proved > from ? proved : after;
  }
  const proved = await burnedTail(options, stream, known);
  return proved > from ? proved : after;
}

async function burnedTail(options: PageReadOptions, stream: string, after: bigint): Promise<bigint> {
  const { table } = options;
  const first = after + 1n;
  const counter = await table.counter(stream);
  if (counter.next < first && counter.truncatedThrough < first) return after;
  const settled = await settledOf(options, stream, after);
  if (settled >= first) return counter.next < settled ? counter.next : settled;
  if (counter.truncatedThrough >= first) throw truncated(stream, counter.truncatedThrough);
  const to = counter.next < after + TAIL_SEQS_MAX ? counter.next : after + TAIL_SEQS_MAX;
  const seqs = Array.from({ length: Number(to - after) }, (_, i) => first + BigInt(i));
  const items = await snapshot(table, stream, [COUNTER_SEQ, ...seqs], 'stream_id, seq, next_seq');
  if (items === 'busy') return after;
  const { next } = toCounter(items[0]);
  const written = seqs.findIndex((seq, i) => seq > next || items[i + 1] !== undefined);
  const through = written === -1 ? to : after + BigInt(written);
  if (through > after)
    burn(options, stream, { from: first, to: through, above: through + 1n, isLast: through === next });
  return through;
}

interface Judged {
  /** Up to this seq no op will appear, except for those shown. */
  readonly through: bigint;
  /**
   * Why it ends there. `all`: everything is judged. `hole`: a hole may still be filled, or cannot be judged now.
   * `held`: only an append can end this hole, so waiting does not help (older-relays.ts). `time`: the time is over.
   */
  readonly end: 'all' | 'hole' | 'held' | 'time';
}

/** Groups of a long run that are judged at once. */
const GROUPS_MAX = 8;

/**
 * Judges the missing seqs between `after` and the ops that a Query showed, in ascending order, up to the first hole
 * that may still be filled.
 *
 * A hole is burned when one TransactGetItems finds it absent and an op above it, the witness, present. The Query that
 * showed the witness may be newer than this snapshot; finding the witness in the snapshot proves that it is not. Any
 * transaction that wrote below the witness is then in the snapshot too, or will fail, because it would have to take a
 * seq below the counter. The counter is read afterwards, outside of the transaction: every append writes it, so a
 * transaction that reads it would conflict with every writer of a busy stream.
 *
 * Seqs that were cut or are of an older timeline are passed without a judgement. As on SQL, the caller of a read with
 * gaps looks at the floor afterwards.
 *
 * Burned seqs are remembered. `endsAtMs` bounds the time, on the monotonic clock, after the first group.
 */
async function judgeHoles(
  options: PageReadOptions,
  stream: string,
  after: bigint,
  shown: readonly ShownOp[],
  endsAtMs: () => number,
): Promise<Judged> {
  const last = shown.at(-1)?.seq ?? after;
  const settled = last - after > shown.length ? await settledOf(options, stream, after) : 0n;
  const unsettled = shown.filter(({ seq }) => seq > settled);
  const groups = groupsOf(settled > after ? settled : after, unsettled, options.burned.of(stream), options.longRuns);
  for (let size = 1; ; size = GROUPS_MAX) {
    const batch = [...take(groups, size)];
    const first = batch[0];
    if (first === undefined) return { through: last, end: 'all' };
    if (options.olderRelays.mayFillHoles) {
      options.metrics.hole('held', 1);
      return { through: first.from - 1n, end: 'held' };
    }
    if (options.clock.monotonic() >= endsAtMs()) return { through: first.from - 1n, end: 'time' };
    const absent = await Promise.all(batch.map((group) => isAbsent(options.table, stream, group)));
    const hidden = absent.indexOf(false);
    const held = await settle(options, stream, hidden === -1 ? batch : batch.slice(0, hidden));
    const open = held ?? batch[hidden]?.from;
    if (open === undefined) continue;
    options.metrics.hole('held', 1);
    return { through: open - 1n, end: held === null ? 'hole' : 'held' };
  }
}

async function settledOf({ lifetime }: PageReadOptions, stream: string, after?: bigint): Promise<bigint> {
  return (await lifetime?.settled(stream, after)) ?? 0n;
}

function* take(groups: Iterator<HoleGroup>, size: number): Generator<HoleGroup> {
  for (let taken = 0; taken < size; taken++) {
    const { done, value } = groups.next();
    if (done === true) return;
    yield value;
  }
}

/**
 * False when one of the seqs holds an op, when the snapshot is older than the witness, or when no snapshot can be read
 * now.
 */
async function isAbsent(table: OpsTable, stream: string, group: HoleGroup): Promise<boolean> {
  const [run] = group.holes as readonly [HoleRun];
  // The snapshot has only the end of a long run. The rest is read again, now that the witness was seen.
  if (group.isLongRun && (await table.keysBetween(stream, run.from, run.to)).items.length > 0) return false;
  const items = await snapshot(table, stream, [...group.seqs, group.witness], 'stream_id, seq');
  return items !== 'busy' && items.findIndex((item) => item !== undefined) === group.seqs.length;
}

/**
 * The items at these seqs in one transaction; `busy`: another transaction holds one of them, or the table is throttled.
 */
export async function snapshot(
  table: OpsTable,
  stream: string,
  seqs: readonly bigint[],
  attributes: string,
): Promise<readonly (Item | undefined)[] | 'busy'> {
  const get = (seq: bigint) => ({
    Get: { TableName: table.name, Key: itemKey(stream, seq), ProjectionExpression: attributes },
  });
  try {
    const { Responses = [] } = await table.client.send(new TransactGetItemsCommand({ TransactItems: seqs.map(get) }));
    return Responses.map(({ Item }) => Item);
  } catch (thrown) {
    if (isBusy(thrown)) return 'busy';
    throw mapError(thrown, table.name);
  }
}

/** Any other error must fail the read: a missing right must not look like a hole that cannot be judged yet. */
function isBusy(thrown: unknown): boolean {
  const reasons = cancellationReasons(thrown);
  if (reasons.length === 0) return responseKindOf(thrown) === 'throttled';
  return reasons.every(({ Code = 'None' }) => Code === 'None' || PASSING_REASONS.has(Code));
}

/**
 * Remembers what these groups, which are all absent, prove to be burned. Returns the first seq at which the page ends,
 * or null if there is none.
 */
async function settle(options: PageReadOptions, stream: string, groups: readonly HoleGroup[]): Promise<bigint | null> {
  const lowest = groups[0];
  if (lowest === undefined) return null;
  const { next, truncatedThrough } = await options.table.counter(stream);
  if (truncatedThrough >= lowest.from && truncatedThrough > (await settledOf(options, stream)))
    throw truncated(stream, truncatedThrough);
  for (const hole of groups.flatMap(({ holes }) => holes).filter(({ to }) => to > truncatedThrough)) {
    if (next >= hole.above) burn(options, stream, hole);
    else if (options.olderRelays.endsPage(stream, hole)) return hole.from;
  }
  return null;
}

function burn({ burned, metrics, log }: PageReadOptions, stream: string, hole: HoleRun): void {
  // Two readers may have judged it at the same time.
  for (const { from, to } of burned.of(stream).unknown(hole)) metrics.hole('burned', Number(to - from + 1n));
  burned.add(stream, hole);
  // This is logged once for a run of any length, when its end is reached.
  if (hole.isLast) log.info({ stream, ...shownRange(burned.of(stream).around(hole.to) ?? hole) }, 'burned seqs');
}

function truncated(stream: string, through: bigint): Fault {
  const what = `its ops up to ${through} were removed; continue reading from there`;
  return new Fault('conflict', `stream ${JSON.stringify(stream)}: ${what}`);
}
