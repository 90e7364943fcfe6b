// Reads the streams of libs/wire/emitted.ts, for the fold-worker that appends to them and the relay that erases them.
import { highest } from '@tidemark/kernel';
import {
  type EmitCause,
  type Op,
  causeIn,
  emitStartsIn,
  emitStartsName,
  emittedListName,
  emittedTablesIn,
} from '@tidemark/wire';
import type { Gap } from './lifetime.ts';
import type { OpStore, StreamEnd } from './port.ts';

type Log = Pick<OpStore, 'ends' | 'readAhead'>;

export interface EmittedEnd extends StreamEnd {
  /** The cause of the newest record, or null if the stream has none. */
  readonly cause: EmitCause | null;
}

/** Clients may push to any stream. So many of their ops may follow the op that is sought. */
const PUSHED_OPS_MAX = 1000n;

export async function readEmittedEnd(log: Log, stream: string): Promise<EmittedEnd> {
  const end = await readEnd(log, stream);
  return { ...end, cause: await findNewest(log, end, causeIn) };
}

/**
 * Returns the cause of the newest record that came from `source`. The records of other partitions may follow it, so
 * this reads backwards, but stops at the records that are older than `sinceMs`. It passes over the ascending ranges
 * `skipped`, which must include the jumps of restores.
 */
export async function findCause(
  log: Log,
  stream: string,
  source: string,
  sinceMs: number,
  skipped: readonly Gap[],
): Promise<EmitCause | null> {
  const { head, erasedThrough } = await readEnd(log, stream);
  const below = (seq: bigint): bigint =>
    skipped.reduceRight((at, [from, to]) => (from <= at && at <= to ? from - 1n : at), seq);
  for (let through = below(head); through > erasedThrough;) {
    const after = highest(erasedThrough, through - PUSHED_OPS_MAX);
    const ops = await readBetween(log, stream, after, through);
    const cause = ops.map(causeIn).findLast((candidate) => candidate?.stream === source);
    if (cause) return cause;
    // A page without ops was deleted.
    if (ops.length === 0 || ops.some((op) => causeIn(op) !== null && Date.parse(op.wallClock) < sinceMs)) break;
    through = below(after);
  }
  return null;
}

/** A number that rises with each erasure of any of a table's streams. */
export const sumErasures = (ends: readonly StreamEnd[]): bigint =>
  ends.reduce((sum, { erasedThrough }) => sum + erasedThrough, 0n);

/** Returns the tables to which the stream's projections have emitted, and the head of that list. */
export async function readEmittedList(log: Log, stream: string): Promise<{ tables: string[]; head: bigint }> {
  const end = await readEnd(log, emittedListName(stream));
  return { tables: (await findNewest(log, end, ({ value }) => emittedTablesIn(value))) ?? [], head: end.head };
}

/** Returns from which seq on the table's projections emit, and the head of the stream that says so. */
export async function readEmitStarts(log: Log, table: string): Promise<{ starts: Map<string, bigint>; head: bigint }> {
  const end = await readEnd(log, emitStartsName(table));
  return { starts: (await findNewest(log, end, ({ value }) => emitStartsIn(value))) ?? new Map(), head: end.head };
}

export async function readEnd(log: Pick<OpStore, 'ends'>, stream: string): Promise<StreamEnd> {
  const [end] = await log.ends([stream]);
  return end!;
}

/** Retention never cuts the newest op, so this rarely needs the archive. */
async function findNewest<Found>(log: Log, end: StreamEnd, read: (op: Op) => Found | null): Promise<Found | null> {
  const { stream, head, erasedThrough } = end;
  for (const span of [1n, PUSHED_OPS_MAX]) {
    const ops = await readBetween(log, stream, highest(erasedThrough, head - span), head);
    const found = ops.map(read).findLast((candidate) => candidate !== null);
    if (found !== undefined) return found;
  }
  return null;
}

async function readBetween(log: Log, stream: string, from: bigint, through: bigint): Promise<Op[]> {
  const ops: Op[] = [];
  for (let after = from; after < through;) {
    const page = await log.readAhead(stream, after, Number(through - after));
    ops.push(...page.flatMap(({ seq, op }) => (op && seq <= through ? op : [])));
    after = page.at(-1)?.seq ?? through;
  }
  return ops;
}
