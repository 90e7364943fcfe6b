import { Fault, highest } from '@tidemark/kernel';
import type { LogFiller, SeenOp, Segment, SequencedOp, StreamLifetime } from '@tidemark/op-store';
import { provedPage } from '../options.ts';
import { lineOf, SegmentDraft } from '../read/segment.ts';
import { printsOf } from '../retention/sweep.ts';
import type { MoveEnds } from './ends.ts';
import {
  digestOf,
  idsAbove,
  isSameSegment,
  lastOpOf,
  opsAbove,
  PAGE_BYTES,
  PAGE_OPS,
  plainSegment,
  segmentsOf,
  seqsIn,
  type MovedStreamState,
} from './stream-state.ts';

export interface CopyOptions extends MoveEnds {
  readonly filler: LogFiller;
  /** True once the source can no longer change. */
  readonly isSealed: boolean;
  /** The base of the source's timeline. */
  readonly base: bigint;
  /** Gives the target a lifetime, if it has none. */
  enable(): Promise<void>;
  /** Called after each page. It may throw to stop the work. */
  count(what: 'copiedOps' | 'comparedOps', ops: number): void;
}

/**
 * Brings the target's stream to a state that the source had. Relays may change the source meanwhile: ops that they cut
 * or erase may then be missing, and are below the floor that the next call stores.
 *
 * Progress is read from the target itself. Ops are written in order, so its last op says where to resume. Its lifetime
 * is written last, so its floor says which ids it has. A fault for which `isInputFault` holds means that the stream
 * cannot be moved.
 */
export async function copyStream(options: CopyOptions, stream: string, state: MovedStreamState): Promise<void> {
  const { source, target, filler } = options;
  const { head, life: streamLifetime } = state;
  filler.assertHolds(stream);
  if (streamLifetime.version > 0n) await options.enable();
  const had = await target.lifetime.stream(stream);
  if (opsAbove(streamLifetime) > 0n) await filler.removeOps(stream, opsAbove(streamLifetime));
  if (idsAbove(streamLifetime) > idsAbove(had)) await filler.removeIds(stream, idsAbove(streamLifetime));
  for await (const ids of source.transfer.keptIds(
    stream,
    highest(idsAbove(streamLifetime), had.floor),
    streamLifetime.floor,
  )) {
    if (ids.length > 0) await filler.putIds(stream, ids);
    options.count('copiedOps', 0);
  }
  await copyOps(options, stream, state);
  await assertEndFits(options, stream, state);
  if (streamLifetime.version !== had.version) await copySegments(options, stream, streamLifetime);
  if ((await digestOf(target.transfer.prefixes(stream))) !== state.prefixes)
    for await (const claims of source.transfer.prefixes(stream)) await filler.putPrefixes(stream, claims);
  const [end] = streamLifetime.erasedThrough > 0n ? await source.opStore.ends([stream]) : [];
  await filler.putStream(stream, head, streamLifetime, end?.endsViews === true);
}

async function copyOps(
  options: CopyOptions,
  stream: string,
  { head, life: streamLifetime }: MovedStreamState,
): Promise<void> {
  const { target, filler } = options;
  const after = highest(opsAbove(streamLifetime), await lastOpOf(target, stream));
  for await (const ops of pagesOf(options, stream, after, head)) {
    await assertFit(options, stream, ops);
    await filler.putOps(stream, ops);
    options.count('copiedOps', ops.length);
  }
}

/**
 * Yields the source's ops above `after`, up to `through`. Before the seal it stops at a hole that may still be filled.
 */
export async function* pagesOf(
  { source, isSealed }: Pick<CopyOptions, 'source' | 'isSealed'>,
  stream: string,
  after: bigint,
  through: bigint,
): AsyncGenerator<SequencedOp[], undefined> {
  const { opStore: database, lifetime } = source;
  for (let at = after; at < through;) {
    const args = [stream, at, PAGE_OPS, PAGE_BYTES] as const;
    const page = await (isSealed ? database.readAhead(...args) : provedPage({ database, lifetime }, ...args));
    const ops = page.filter(({ seq }) => seq <= through).map(readable);
    if (ops.length === 0) return;
    yield ops;
    at = ops.at(-1)!.seq;
  }
}

function readable(seen: SeenOp): SequencedOp {
  if (seen.op === null) throw new Fault('invalid', `the op at seq ${seen.seq} cannot be read: ${seen.problem}`);
  return seen;
}

async function assertFit({ target }: CopyOptions, stream: string, ops: readonly SequencedOp[]): Promise<void> {
  for (const { seq, op } of ops) {
    const refusal = target.opStore.refusal(op);
    if (refusal !== null) throw new Fault(refusal.code, `seq ${seq}, ${refusal.message}`);
  }
  // Only DynamoDB can hold an id twice, if an older writer stored it without a claim.
  const known = new Map(await seqsIn(target, stream, ops));
  for (const { seq, op } of ops) {
    const other = known.get(op.opId)?.find((knownSeq) => knownSeq !== seq);
    if (other !== undefined)
      throw new Fault('invalid', `the ops at seq ${other} and ${seq} have the same id, ${JSON.stringify(op.opId)}`);
    known.set(op.opId, [seq]);
  }
}

/** A SQL store keeps no head above its last op. It would reuse those seqs, although folds have passed them. */
async function assertEndFits(
  options: CopyOptions,
  stream: string,
  { head, life: streamLifetime }: MovedStreamState,
): Promise<void> {
  const { source, target, base, isSealed } = options;
  if (source.lifetime.kind !== 'two_phase' || target.lifetime.kind === 'two_phase' || head <= base) return;
  const last = highest(await lastOpOf(source, stream), streamLifetime.erasedThrough);
  if (last >= head) return;
  // An append or an erasure may be in progress.
  const isBurned = isSealed || (await source.opStore.burnedThrough(stream, last)) > last;
  if (isBurned && (await source.transfer.erasedThrough(stream)) < head)
    throw new Fault('invalid', `it ends with the burned seqs ${last + 1n} to ${head}: push one more op to it`);
}

async function copySegments(options: CopyOptions, stream: string, streamLifetime: StreamLifetime): Promise<void> {
  const { source, target, filler } = options;
  for await (const segment of segmentsOf(source, stream, streamLifetime)) {
    if (!isSameSegment(segment, await target.lifetime.segmentAbove(stream, segment.after)))
      await filler.putSegment(stream, await fittedSegment(options, stream, segment));
    options.count('copiedOps', 0);
  }
}

/**
 * Adds what a two-phase store needs to the segment. If a segment without a file has no hash of an op, such a store
 * mistakes the op for a late one and appends it again.
 */
async function fittedSegment(options: CopyOptions, stream: string, segment: Segment): Promise<Segment> {
  const { after, last, prev, digest, burned, prints } = segment;
  const plain = plainSegment(segment);
  if (options.target.lifetime.kind !== 'two_phase') return plain;
  if (digest !== null || prints !== undefined)
    return { ...plain, ...(burned && { burned }), ...(prints && { prints }) };
  const draft = new SegmentDraft(after, prev);
  for await (const ops of pagesOf(options, stream, after, last))
    for (const sequencedOp of ops) draft.add(sequencedOp.seq, lineOf(sequencedOp));
  return {
    ...plain,
    burned: draft.burned,
    prints: printsOf(draft.lines(), { mayBeRewritten: segment.link !== undefined }),
  };
}
