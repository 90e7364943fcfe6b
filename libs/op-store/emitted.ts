// Reads the streams of libs/wire/emitted.ts, for the fold-worker that appends to them and the relay that erases them.
import { highest } from '@tidemark/kernel';
import { type EmitCause, type Op, causeIn, emittedListName, emittedTablesIn } from '@tidemark/wire';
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

/** Returns the tables to which the stream's projections have emitted, and the head of that list. */
export async function readEmittedList(log: Log, stream: string): Promise<{ tables: string[]; head: bigint }> {
  const end = await readEnd(log, emittedListName(stream));
  return { tables: (await findNewest(log, end, ({ value }) => emittedTablesIn(value))) ?? [], head: end.head };
}

export async function readEnd(log: Pick<OpStore, 'ends'>, stream: string): Promise<StreamEnd> {
  const [end] = await log.ends([stream]);
  return end!;
}

/** Retention never cuts the newest op, so this rarely needs the archive. */
async function findNewest<Found>(log: Log, end: StreamEnd, read: (op: Op) => Found | null): Promise<Found | null> {
  const { stream, head, erasedThrough } = end;
  let found: Found | null = null;
  for (const span of [1n, PUSHED_OPS_MAX]) {
    for (let after = highest(erasedThrough, head - span); after < head;) {
      const page = await log.readAhead(stream, after, Number(span));
      for (const { op } of page) found = (op && read(op)) ?? found;
      after = page.at(-1)?.seq ?? head;
    }
    if (found !== null) break;
  }
  return found;
}
