/**
 * How the log holds the records that projections emit (PRJ-5).
 *
 *     0.account_emitted   the records of the projection `account`, as the events of a table
 *     0.usage~emitted     its newest op lists the tables to which the projections of `0.usage` have ever emitted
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
