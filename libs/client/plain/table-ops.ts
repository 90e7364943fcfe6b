// Ops that delete or replace the record of an event. They compete with events, whose lamports count microseconds.
import { escapeToken } from '@tidemark/kernel';
import { tableTokenOf } from '@tidemark/wire/partitions';
import { type CallOptions, ServiceError } from '../service.ts';
import { isFarAhead } from './lamports.ts';
import type { Op } from './op.ts';
import { int64 } from './values.ts';

export interface Pulls {
  pull?(stream: string, since: number, options: CallOptions & { limit: number }): Promise<{ ops: readonly Op[] }>;
}

/** The records of a table are the field `body` of documents of its kind, in the stream `<tenant>.<table>`. */
export function competesWithEvents({ targetKind, field, opType }: Op, stream: string): boolean {
  // The push refuses a kind with half of a character.
  const table = escapeToken(targetKind.toWellFormed());
  return (opType === 'delete' || field === 'body') && tableTokenOf(stream) === table;
}

const FIRST_OPS = 10;

/**
 * A stream such as `ann.notes` may only be named like that of a table, and there microseconds would beat the later
 * writes of all other writers. So its first ops decide. If they cannot be read or are gone, the name does.
 */
export async function hasEvents(relay: Pulls, stream: string, options: CallOptions): Promise<boolean> {
  try {
    const page = await relay.pull?.(stream, 0, { ...options, limit: FIRST_OPS });
    return page?.ops.some(({ domain, site }) => domain === 'event' && BigInt(site) === 0n) ?? true;
  } catch (error) {
    if (error instanceof ServiceError && [403, 409, 410].includes(error.status ?? 0)) return true;
    throw error;
  }
}

/** An op that competes with events gets the microsecond in which it was written, and the ops after it stay above it. */
export function numberedAsEvents(ops: readonly Op[], stream: string, nowMs: bigint): Op[] {
  let least = 0n;
  return ops.map((op) => {
    const clockMs = competesWithEvents(op, stream) ? BigInt(Date.parse(op.wallClock)) : 0n;
    // The relay tells its time in whole seconds.
    const writtenUs = (isFarAhead(clockMs, nowMs) ? nowMs + 1000n : clockMs) * 1000n;
    if (writtenUs > least) least = writtenUs;
    return BigInt(op.lamport) >= least ? op : { ...op, lamport: int64(least++) };
  });
}
