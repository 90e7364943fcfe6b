import type { SeenOp, Segment, StreamHead, StreamLifetime, TransactionalLifetimeStore } from '@tidemark/op-store';
import { goneThrough, readLifetimes, SHORT_BYTES_MAX, SHORT_OPS_MAX, shortLists, shortRanges } from '../pages.ts';
import { opIn } from '../read/segment.ts';
import { readSegment } from '../read/segment-cache.ts';
import { Chain, type Verified } from './chain.ts';
import type { VerifyOptions } from './verify.ts';

/** The number of ids that are collected for one lookup statement. */
const IDS_MAX = 5000;

interface PlacedId {
  readonly stream: string;
  readonly opId: string;
  readonly seq: bigint;
}

/**
 * Checks the streams of a page that are short, in the archive and in the database, with a few statements for all.
 * Returns what `verifyStream` would return for each stream in which nothing is wrong. It reports nothing: pass all
 * other streams to `verifyStream`.
 */
export async function verifyShort(
  options: Omit<VerifyOptions, 'found'>,
  page: readonly StreamHead[],
): Promise<Map<string, Verified>> {
  const { lifetime, archive } = options;
  const verified = new Map<string, Verified>();
  if (lifetime.kind !== 'transactional') return verified;
  const bases = (await lifetime.log())?.bases ?? [];
  const streams = page.map(({ stream }) => stream);
  const states = await readLifetimes(options, streams);
  const lists = await shortLists(options, states);
  const ranges = page
    .filter(({ stream }) => isShortAndCut(states.get(stream)!, lists.get(stream)))
    .map(({ stream, head }) => ({ stream, after: 0n, through: head }));
  const ids: PlacedId[] = [];
  for await (const { stream, through, ops } of shortRanges(options, ranges)) {
    const segments = lists.get(stream)!;
    const state = states.get(stream)!;
    let [isWhole, bytes] = [true, 0];
    const chain = new Chain(bases, () => (isWhole = false));
    const add = (more: readonly SeenOp[], last: bigint): void => {
      bytes += chain.add(more);
      isWhole &&= more.at(-1)?.seq === last;
      for (const { seq, op } of more)
        if (isWhole && seq > state.idsForgottenThrough) ids.push({ stream, opId: op!.opId, seq });
    };
    chain.skipGone(goneThrough(state), state, segments[0] ?? null);
    for (const segment of segments) {
      const text = await readSegment(archive, stream, segment).catch(() => null);
      add(text === null ? [] : Array.from(text.lines(segment.after), opIn), segment.last);
      chain.endSegment(segment);
    }
    add(ops, through);
    if (isWhole) {
      verified.set(stream, chain.verified);
      await options.checked(chain.verified.ops, bytes);
    }
    if (ids.length >= IDS_MAX) await dropMisplaced(lifetime, ids.splice(0), verified);
  }
  await dropMisplaced(lifetime, ids, verified);
  return verified;
}

/** Returns true if the archive has few ops of the stream, and none of them is also in the database. */
function isShortAndCut(state: StreamLifetime, segments: readonly Segment[] | undefined): boolean {
  if (segments === undefined || segments.some(({ digest }) => digest === null)) return false;
  const end = segments.at(-1)?.last;
  if (end === undefined) return state.floor <= goneThrough(state) && state.listed <= goneThrough(state);
  const sumOf = (what: 'ops' | 'bytes') => segments.reduce((sum, segment) => sum + segment[what], 0);
  return (
    state.floor === end && state.listed === end && sumOf('ops') <= SHORT_OPS_MAX && sumOf('bytes') <= SHORT_BYTES_MAX
  );
}

/** Removes from `verified` each stream with an id that does not map to exactly its own op. */
async function dropMisplaced(
  lifetime: TransactionalLifetimeStore,
  ids: readonly PlacedId[],
  verified: Map<string, Verified>,
): Promise<void> {
  const places = await lifetime.seqsOfEach(ids);
  for (const [nth, { stream, seq }] of ids.entries())
    if (places[nth]!.length !== 1 || places[nth]![0] !== seq) verified.delete(stream);
}
