import { Fault, quoteShort } from '@tidemark/kernel';
import type { Op } from '@tidemark/wire';
import { cellsOf, OP_COLUMNS } from '../op-columns.ts';

/**
 * An index entry holds at most 2704 bytes. That of an op holds the ids of stream and op: the longest of both fit
 * together.
 */
const OP_ID_BYTES_MAX = 2000;
const STREAM_ID_BYTES_MAX = 650;

/** Postgres texts hold any character except U+0000. In `extra` it is an escape sequence, which is fine. */
export function refusalOf(op: Op): Fault | null {
  const at = cellsOf([op]).findIndex((cell) => typeof cell === 'string' && cell.includes('\0'));
  if (at >= 0) return refused('invalid', op, `its ${OP_COLUMNS[at]?.name} holds U+0000, which Postgres cannot store`);
  if (isLonger(op.opId, OP_ID_BYTES_MAX)) {
    return refused('too_large', op, `its op_id is longer than ${OP_ID_BYTES_MAX} bytes`);
  }
  return null;
}

function refused(code: 'invalid' | 'too_large', { opId }: Op, why: string): Fault {
  return new Fault(code, `op ${quoteShort(opId)}: ${why}`);
}

/**
 * Throws `malformed` when the stream's id cannot be stored: no op is to blame for it, and no smaller push would help.
 * `invalid` when another text of a write cannot be stored.
 */
export function assertStorable(stream: string, others: Readonly<Record<string, string>> = {}): void {
  if (!isStorable(stream)) throw new Fault('malformed', holdsNull('the stream id', stream));
  if (isLonger(stream, STREAM_ID_BYTES_MAX))
    throw new Fault('malformed', `the stream id ${quoteShort(stream)} is longer than ${STREAM_ID_BYTES_MAX} bytes`);
  for (const [name, text] of Object.entries(others))
    if (!isStorable(text)) throw new Fault('invalid', holdsNull(name, text));
}

export function isStorable(id: string): boolean {
  return !id.includes('\0');
}

function holdsNull(name: string, text: string): string {
  return `${name} ${quoteShort(text)} holds U+0000, which Postgres cannot store`;
}

/** A UTF-16 unit takes at most three bytes, so only long texts are measured. */
function isLonger(id: string, bytesMax: number): boolean {
  return id.length * 3 > bytesMax && Buffer.byteLength(id) > bytesMax;
}
