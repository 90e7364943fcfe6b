/** What a store has of a stream, in a form that is the same for all stores. */
import { hash } from 'node:crypto';
import { highest } from '@tidemark/kernel';
import {
  encodeState,
  type KeptId,
  type PrefixClaim,
  type Segment,
  type SequencedOp,
  type StreamLifetime,
} from '@tidemark/op-store';
import { I64_MAX } from '@tidemark/wire';
import type { MoveEnd } from './ends.ts';

/** Appends wait for a read of this size on SQLite. */
export const PAGE_OPS = 500;
export const PAGE_BYTES = 2 * 1024 * 1024;

export interface MovedStreamState {
  readonly head: bigint;
  /** Includes the last erasure, even if the log has no lifetime. */
  readonly life: StreamLifetime;
  /** See {@link digestOf}. */
  readonly prefixes: string;
}

/**
 * The head is read first. So if an op up to the head repeats the id of an earlier op, the lifetime shows the erasure or
 * the expiry of ids that allowed it.
 */
export async function stateOf(end: MoveEnd, stream: string): Promise<MovedStreamState> {
  const head = await end.opStore.head(stream);
  const [streamLifetime, prefixes] = await Promise.all([
    readLifetime(end, stream),
    digestOf(end.transfer.prefixes(stream)),
  ]);
  return { head, life: streamLifetime, prefixes };
}

export async function readLifetime({ lifetime, transfer }: MoveEnd, stream: string): Promise<StreamLifetime> {
  const [streamLifetime, erased] = await Promise.all([lifetime.stream(stream), transfer.erasedThrough(stream)]);
  return { ...streamLifetime, erasedThrough: highest(erased, streamLifetime.erasedThrough) };
}

/** The seq of the last op in the database up to `through`, or 0 if there is none. */
export function lastOpOf({ lifetime }: MoveEnd, stream: string, through = I64_MAX): Promise<bigint> {
  return lifetime.lastOp(stream, through);
}

/** Looks up the seqs that are stored for the ids of these ops. */
export function seqsIn(
  { lifetime }: MoveEnd,
  stream: string,
  ops: readonly SequencedOp[],
): Promise<ReadonlyMap<string, readonly bigint[]>> {
  const ids = ops.map(({ op }) => op.opId);
  return lifetime.seqsOf(stream, ids);
}

export function isEmpty({ head, life: streamLifetime, prefixes }: MovedStreamState): boolean {
  return head === 0n && streamLifetime.version === 0n && streamLifetime.erasedThrough === 0n && prefixes === NO_ROWS;
}

/** The database has the ops above this seq. Any op at or below it is left over from a cut or an erasure. */
export const opsAbove = ({ floor, erasedThrough }: StreamLifetime): bigint => highest(floor, erasedThrough);

/** The database has the ids of the cut ops above this seq. */
export const idsAbove = (streamLifetime: StreamLifetime): bigint =>
  highest(streamLifetime.idsForgottenThrough, streamLifetime.erasedThrough);

/** Returns a hash that is equal for equal states. */
export const printOfState = (state: object): string => hash('sha256', encodeState(state), 'base64url').slice(0, 22);

const NO_ROWS = '0 0';

/** Returns the number of rows and the sum of their hashes, so the result does not depend on their order. */
export async function digestOf(pages: AsyncIterable<readonly (KeptId | PrefixClaim)[]>): Promise<string> {
  let [rows, sum] = [0, 0n];
  for await (const page of pages) {
    for (const row of page) {
      const cells = 'opId' in row ? [row.opId, String(row.seq)] : [row.prefix, row.replicaUuid];
      sum += BigInt(`0x${hash('sha256', JSON.stringify(cells))}`);
    }
    rows += page.length;
  }
  return `${rows} ${sum.toString(36)}`;
}

/** Yields the segments that readers and cuts need, in ascending order. */
export async function* segmentsOf(
  { lifetime }: MoveEnd,
  stream: string,
  streamLifetime: StreamLifetime,
): AsyncGenerator<Segment> {
  for (let at = highest(streamLifetime.erasedThrough, streamLifetime.ruleDeletedThrough); at < streamLifetime.listed;) {
    const segment = await lifetime.segmentAbove(stream, at);
    if (segment === null || segment.last > streamLifetime.listed) return;
    yield segment;
    at = segment.last;
  }
}

/** Removes the members that only a two-phase store keeps. */
export function plainSegment({ after, last, ops, bytes, prev, chain, link, digest }: Segment): Segment {
  return { after, last, ops, bytes, prev, chain, digest, link };
}

export function isSameSegment(one: Segment, other: Segment | null): boolean {
  return other !== null && encodeState(plainSegment(one)) === encodeState(plainSegment(other));
}
