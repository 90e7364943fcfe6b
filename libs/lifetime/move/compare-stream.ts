import { Fault, highest } from '@tidemark/kernel';
import { encodeState, type SeenOp, type SequencedOp } from '@tidemark/op-store';
import { OP_FIELDS } from '@tidemark/wire';
import { forgottenLike } from '@tidemark/wire/forget';
import { type CopyOptions, pagesOf } from './copy-stream.ts';
import {
  digestOf,
  idsAbove,
  isSameSegment,
  lastOpOf,
  readLifetime,
  opsAbove,
  PAGE_BYTES,
  printOfState,
  segmentsOf,
  seqsIn,
  stateOf,
  type MovedStreamState,
} from './stream-state.ts';

/** How far this run has found a stream equal in both logs. That stays true until ops are rewritten. */
export interface ComparisonProgress {
  readonly opsThrough: bigint;
  readonly idsThrough: bigint;
  /** The stream's `rewrites` when its ops were compared. */
  readonly rewrites?: number | undefined;
  /** A hash of the state in which the whole stream was equal, or null if the source changed during the comparison. */
  readonly print: string | null;
}

export const NOT_COMPARED: ComparisonProgress = { opsThrough: 0n, idsThrough: 0n, print: null };

/**
 * Compares the stream in both stores. Call it after `copyStream`, with the same state. Throws `corrupt` with the first
 * difference.
 */
export async function compareStream(
  options: CopyOptions,
  stream: string,
  state: MovedStreamState,
  before: ComparisonProgress,
): Promise<ComparisonProgress> {
  const { rewrites, floor } = state.life;
  const opsThrough = await compareOps(options, stream, state, rewrites === before.rewrites ? before.opsThrough : 0n);
  const difference = await otherDifference(options, stream, state, before);
  if (difference === null) return { opsThrough, idsThrough: floor, rewrites, print: printOfState(state) };
  if (options.isSealed || !(await mayBeUnfinished(options, stream, state))) throw differs(stream, difference);
  return { ...before, opsThrough, rewrites, print: null };
}

/** Returns true if the source has changed, or its last ops lie behind a hole that may still be filled. */
async function mayBeUnfinished(
  { source, target }: CopyOptions,
  stream: string,
  state: MovedStreamState,
): Promise<boolean> {
  if (printOfState(await stateOf(source, stream)) !== printOfState(state)) return true;
  return source.lifetime.kind === 'two_phase' && (await lastOpOf(target, stream)) < state.head;
}

/** Returns the last seq that was compared. */
async function compareOps(
  options: CopyOptions,
  stream: string,
  { life: streamLifetime }: MovedStreamState,
  after: bigint,
): Promise<bigint> {
  const { source, target, isSealed } = options;
  const through = await lastOpOf(target, stream);
  for (let at = highest(after, opsAbove(streamLifetime)); at < through;) {
    // The holes up to `through` were proved to be permanent when the ops were copied.
    const ops = (await pagesOf({ source, isSealed: true }, stream, at, through).next()).value ?? [];
    const difference = await opDifference(options, stream, at, ops);
    if (difference === null) {
      at = ops.at(-1)!.seq;
      options.count('comparedOps', ops.length);
      continue;
    }
    const now = isSealed ? streamLifetime : await readLifetime(source, stream);
    // The difference is real unless a cut or an erasure has happened in the meantime.
    if (opsAbove(now) <= at) throw differs(stream, difference);
    at = opsAbove(now);
  }
  return through;
}

/** `ops` are the source's ops that follow `after`. The target has at least one op above `after`. */
async function opDifference(
  { target }: CopyOptions,
  stream: string,
  after: bigint,
  ops: readonly SequencedOp[],
): Promise<string | null> {
  if (ops.length === 0) return `only the target has an op above seq ${after}`;
  const [copies, places] = await Promise.all([
    target.opStore.readAhead(stream, after, ops.length, 2 * PAGE_BYTES),
    seqsIn(target, stream, ops),
  ]);
  for (const [at, sequencedOp] of ops.entries()) {
    const copy = copies[at];
    if (!isSameOp(sequencedOp, copy)) {
      const wasRewritten = copy?.op && isSameOp(sequencedOp, { ...copy, op: forgottenLike(sequencedOp.op, copy.op) });
      const what = wasRewritten ? 'was copied before `tidemark forget` replaced values of it' : 'is missing or differs';
      return `the op at seq ${sequencedOp.seq} ${what}`;
    }
    if (places.get(sequencedOp.op.opId)?.join() !== String(sequencedOp.seq))
      return `the id of the op at seq ${sequencedOp.seq} does not resolve to it`;
  }
  return null;
}

function isSameOp({ seq, op }: SequencedOp, copy: SeenOp | undefined): boolean {
  if (copy?.seq !== seq || copy.op === null) return false;
  return op.extra === copy.op.extra && OP_FIELDS.every(({ key }) => op[key] === copy.op[key]);
}

async function otherDifference(
  { source, target, base, count }: CopyOptions,
  stream: string,
  { head, life: streamLifetime, prefixes }: MovedStreamState,
  before: ComparisonProgress,
): Promise<string | null> {
  const copy = await stateOf(target, stream);
  // New ops get seqs above the base, so burned seqs at the end of an older timeline need no head.
  if (copy.head !== head && highest(head, copy.head) > base) return `the heads are ${head} and ${copy.head}`;
  if (encodeState(copy.life) !== encodeState(streamLifetime)) return 'the floors, erasures or readers differ';
  if (copy.prefixes !== prefixes) return 'the prefixes differ';
  const [last, lastCopy] = await Promise.all([lastOpOf(source, stream, head), lastOpOf(target, stream)]);
  if ((last > opsAbove(streamLifetime) ? last : 0n) !== lastCopy)
    return `the last ops are at seq ${last} and ${lastCopy}`;
  if ((await lastOpOf(target, stream, opsAbove(streamLifetime))) > 0n)
    return 'the target has ops that were cut or erased';
  for await (const segment of segmentsOf(source, stream, streamLifetime)) {
    if (!isSameSegment(segment, await target.lifetime.segmentAbove(stream, segment.after)))
      return `the segment that ends at seq ${segment.last} differs`;
    count('comparedOps', 0);
  }
  const ids = [stream, highest(idsAbove(streamLifetime), before.idsThrough), streamLifetime.floor] as const;
  const digests = await Promise.all([source, target].map(({ transfer }) => digestOf(transfer.keptIds(...ids))));
  return digests[0] === digests[1] ? null : 'the ids of cut ops differ';
}

export function differs(stream: string, difference: string): Fault {
  return new Fault('corrupt', `the logs differ in stream ${JSON.stringify(stream)}: ${difference}`);
}
