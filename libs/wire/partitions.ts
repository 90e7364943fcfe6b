/**
 * The names of a partitioned table. Browsers load this file too.
 *
 *     0.calls          the table, and its old stream with the events from before the split
 *     0.calls~3of16    a partition's stream, and its queue
 *     0.calls~layout   a stream of one op, the layout
 *
 * Clients may push to any name, so a stream is a partition only if a layout says so: ask `Layouts` of the op store.
 * Only ingest creates queues, so the name of a queue can be trusted.
 */
import type { Op } from './op.ts';

export const PARTITIONS_MIN = 2;
export const PARTITIONS_MAX = 64;

export interface Layout {
  readonly partitions: number;
  /** The head of the old stream at the split. */
  readonly through: bigint;
}

export interface PartitionName {
  /** The table's stream, such as `0.calls`. */
  readonly table: string;
  /** From 1 to `partitions`. */
  readonly nth: number;
  readonly partitions: number;
}

export function partitionName(table: string, nth: number, partitions: number): string {
  return `${table}~${nth}of${partitions}`;
}

export function partitionNames(table: string, partitions: number): string[] {
  return Array.from({ length: partitions }, (_, at) => partitionName(table, at + 1, partitions));
}

/** The inverse of {@link partitionName}; null for any other name. */
export function parsePartitionName(name: string): PartitionName | null {
  const match = /^([\w%-]+\.[\w%-]+)~([1-9]\d?)of([1-9]\d?)$/.exec(name);
  if (match === null) return null;
  const [nth, partitions] = [Number(match[2]), Number(match[3])];
  const isInRange = nth <= partitions && partitions >= PARTITIONS_MIN && partitions <= PARTITIONS_MAX;
  return isInRange ? { table: match[1]!, nth, partitions } : null;
}

/** The table that a partition's name refers to, or else the stream itself. */
export function withoutPartition(stream: string): string {
  return parsePartitionName(stream)?.table ?? stream;
}

/**
 * Turns `0.calls~3of16` into `0.calls~3`, and likewise any other name with such an ending. Fold-workers of all releases
 * divide streams by the result, so it must not become as strict as {@link parsePartitionName}.
 */
export function withoutPartitionCount(stream: string): string {
  return stream.replace(/(?<=~\d+)of\d+$/, '');
}

/** The `calls` of `0.calls` or `0.calls~3of16`, still escaped. It checks no ranges, which keeps web bundles small. */
export const tableTokenOf = (stream: string): string | undefined => /^[\w%-]+\.(.+?)(~\d+of\d+)?$/.exec(stream)?.[1];

/** The partition of the id with this `idempotencyKey`. Stored events depend on it, so it must never change. */
export function partitionOfKey(table: string, key: string, partitions: number): string {
  return partitionName(table, 1 + (Number.parseInt(key.slice(0, 8), 16) % partitions), partitions);
}

/** In the key of a projection, a slash ends the partition key. So a sender's own slashes are stored in this form. */
export const escapeSlashes = (sent: string): string => sent.replaceAll('/', '%2F');

/** The partition key to which a key of a projection belongs: `o-1` for both `o-1` and `o-1/tea`. */
export const ownerOf = (key: string): string => key.split('/', 1)[0]!;

/** A queue is named after a tenant or a partition. The id of a tenant has no dot, and needs no escapes. */
export function tenantOfQueue(queue: string): string {
  return parsePartitionName(queue) === null ? queue : queue.slice(0, queue.indexOf('.'));
}

export function layoutName(table: string): string {
  return `${table}~layout`;
}

/** The inverse of {@link layoutName}; null for any other name. */
export function parseLayoutName(name: string): string | null {
  return /^([\w%-]+\.[\w%-]+)~layout$/.exec(name)?.[1] ?? null;
}

export const LAYOUT_OP_ID = 'tidemark:layout';
/**
 * This `extra` proves that a relay wrote the op, so code that copies a log must keep its blank. Every release stores
 * the `extra` of a pushed op without blanks, so no client has ever been able to write this.
 * Encoding an op drops the blank: a layout that was pulled or archived is an ordinary op.
 */
const LAYOUT_EXTRA = '{ }';

export function layoutOp({ partitions, through }: Layout): Op {
  return {
    envelopeVersion: 1,
    opId: LAYOUT_OP_ID,
    lamport: 1n,
    site: 0n,
    domain: 'event',
    targetKind: 'layout',
    targetId: 'layout',
    field: 'body',
    opType: 'set',
    value: `{"partitions":${partitions},"through":${through}}`,
    author: '',
    wallClock: '',
    extra: LAYOUT_EXTRA,
  };
}

/** The inverse of {@link layoutOp}; null for any op that a client has pushed. */
export function layoutIn({ opId, extra, value }: Op): Layout | null {
  if (opId !== LAYOUT_OP_ID || extra !== LAYOUT_EXTRA) return null;
  const match = /^\{"partitions":(\d+),"through":(\d+)\}$/.exec(value ?? '');
  return match && { partitions: Number(match[1]), through: BigInt(match[2]!) };
}
