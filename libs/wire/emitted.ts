/**
 * How the log holds the records that projections emit (PRJ-5).
 *
 *     0.account_emitted     the records of the projection `account`, as the events of a table
 *     0.usage~emitted       its newest op lists the tables to which the projections of `0.usage` have ever emitted
 *     0.usage~emit-starts   its newest op says from which seq on each of them emits, in each stream of `0.usage`,
 *                           and the last revision of the table's file whose voids each has told
 */
import type { Op } from './op.ts';

/** Where a record came from. Its op has this as the field `cause`. */
export interface EmitCause {
  /** The table, or its partition. */
  readonly stream: string;
  readonly seq: bigint;
  /** The end of the table's last erasure before the event, or 0. With partitions it is the sum over all streams. */
  readonly erasedThrough: bigint;
}

const EMITTED = '_emitted';

export const emittedTable = (kind: string): string => kind + EMITTED;

/** A real table may have such a name too. */
export const mayBeEmitted = (table: string): boolean => table.endsWith(EMITTED);

export const emittedListName = (stream: string): string => `${stream}~emitted`;

/** Returns the table whose list the stream is, or null. */
export const parseEmittedListName = (name: string): string | null =>
  /^([\w%-]+\.[\w%-]+)~emitted$/.exec(name)?.[1] ?? null;

export const emitStartsName = (stream: string): string => `${stream}~emit-starts`;

const EVENT = { envelopeVersion: 1, domain: 'event', field: 'body', opType: 'set', site: 0n, author: '' };

export function emittedOp(table: string, id: string, value: string, cause: EmitCause, wallClock: string): Op {
  const { stream, seq, erasedThrough } = cause;
  const extra = `{"cause":{"stream":${JSON.stringify(stream)},"seq":${seq},"erased_through":${erasedThrough}}}`;
  return { ...EVENT, opId: id, targetKind: table, targetId: id, value, lamport: seq, wallClock, extra };
}

/** Returns null for an op that no projection has emitted. */
export function causeIn({ extra }: Op): EmitCause | null {
  const match = /^\{"cause":\{"stream":"([^"]+)","seq":(\d+),"erased_through":(\d+)\}\}$/.exec(extra);
  return match && { stream: match[1]!, seq: BigInt(match[2]!), erasedThrough: BigInt(match[3]!) };
}

export function emittedListOp(opId: string, tables: readonly string[], wallClock: string): Op {
  const record = { targetKind: 'emitted', targetId: 'tables', value: JSON.stringify({ tables }) };
  return { ...EVENT, ...record, opId, lamport: BigInt(tables.length), wallClock, extra: '{}' };
}

/** Returns the tables in the value of an op of the list, or null if it is another value. */
export function emittedTablesIn(value: string | null | undefined): string[] | null {
  const match = /^\{"tables":\[("[\w-]+_emitted"(?:,"[\w-]+_emitted")*)\]\}$/.exec(value ?? '');
  return match && (JSON.parse(`[${match[1]}]`) as string[]);
}

export function emitStartsOp(
  opId: string,
  starts: ReadonlyMap<string, bigint>,
  lamport: bigint,
  wallClock: string,
): Op {
  const value = JSON.stringify({ starts: [...starts].map(([name, seq]) => [name, String(seq)]) });
  return { ...EVENT, opId, targetKind: 'emitted', targetId: 'starts', value, lamport, wallClock, extra: '{}' };
}

/** Returns the starts in the value of such an op, or null if it is another value. */
export function emitStartsIn(value: string | null): Map<string, bigint> | null {
  if (value === null || !value.startsWith('{"starts":[')) return null;
  const entries = value.matchAll(/\["([^"]+)","(\d{1,19})"\]/g);
  return new Map(entries.map(([, name, seq]) => [name!, BigInt(seq!)]));
}
