/**
 * What a conditional append reads when its round was cancelled, or would be. Only the round itself decides that ops are
 * stored.
 */
import type { SendOptions } from '@tidemark/driver/dynamodb';
import { highest } from '@tidemark/kernel';
import type { OpStore } from '../port.ts';
import type { WaitingOp } from './append-round.ts';
import { COUNTER_SEQ, type Item, toCounter } from './op-row.ts';
import type { OpsTable } from './ops-table.ts';
import { snapshot } from './read.ts';

export interface ConditionOptions {
  readonly table: OpsTable;
  readonly reader: Pick<OpStore, 'burnedThrough' | 'floor'>;
}

export interface HeadState {
  readonly counter: bigint;
  /** Seq of the newest op. */
  readonly top: bigint;
  readonly head: bigint;
  /** Whether a round at this head meets the condition. */
  readonly isMet: boolean;
  /** The claim of each op, or null for an op without one. The claims are no older than the head. */
  readonly claims: readonly (Item | null)[];
}

/**
 * Reads the end of the stream and the claims of the ops. Returns null while a transaction is being committed, and the
 * caller should try again.
 *
 * The items of a transaction become visible one by one. Plain reads could show the head after an earlier attempt of
 * this very push, and none of its claims: the writer would be refused, and do its work twice. So the claims are read in
 * one snapshot with a witness of the head. That is the newest op if it is above the expected head, because every append
 * to a busy stream locks the counter.
 */
export async function readHeadState(
  { table, reader }: ConditionOptions,
  stream: string,
  ops: readonly WaitingOp[],
  expected: bigint,
  options: SendOptions,
): Promise<HeadState | null> {
  const [{ next: counter }, top] = await Promise.all([table.counter(stream, options), table.top(stream, options)]);
  const witness = top > expected ? top : COUNTER_SEQ;
  const seqs = [witness, ...ops.map(({ claimSeq }) => claimSeq)];
  const items = await snapshot(table, stream, seqs, 'stream_id, seq, next_seq, op_id, op_seq');
  if (items === 'busy') return null;
  const [shown, ...claims] = items;
  if (witness === COUNTER_SEQ ? toCounter(shown).next !== counter : shown === undefined) return null;
  const head = highest(counter, top);
  const isMet = head === expected || (top <= expected && (await isBurned(reader, stream, expected, head)));
  return { counter, top, head, isMet, claims: claims.map((claim) => claim ?? null) };
}

/**
 * Whether the seqs above `after` and up to the head never had an op: an older writer took them and failed, or a backup
 * tore them out. No pull gets past them, so without this every conditional append to the stream would fail. An erasure
 * raises the floor before it removes an op.
 */
async function isBurned(reader: ConditionOptions['reader'], stream: string, after: bigint, head: bigint) {
  if (after > head || (await reader.floor(stream)) > after) return false;
  for (let at = after; at < head;) {
    const through = await reader.burnedThrough(stream, at);
    if (through === at) return false;
    at = through;
  }
  return (await reader.floor(stream)) <= after;
}
