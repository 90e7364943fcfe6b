/** Decides the next step of a cut. It does no I/O: `cut.ts` reads the facts that this asks for, and takes the steps. */
import type { LifetimeStore, Segment, StreamLifetime } from '@tidemark/op-store';
import type { SegmentDraft } from '../read/segment.ts';
import { type Holder, isSurplus } from './due.ts';
import type { RetentionRule } from './rules.ts';

export const SEGMENT_BYTES = 4 * 1024 * 1024;
/** The maximum number of gaps in a segment, which keeps its row small. */
const SEGMENT_GAPS = 1000;

/** Facts that cost a read. Each is read anew for every step, and only if the decision depends on it. */
export interface Readings {
  /** The highest seq at or below the floor that the database still has, or 0 if there is none. */
  readonly unswept?: bigint;
  /** The first listed segment that ends above the floor, or null if there is none. */
  readonly oldest?: Segment | null;
  /** The seq of the newest op that is currently in the database. */
  readonly newestOp?: bigint;
  readonly holders?: readonly Holder[];
  /** The segment that would follow the list, up to `aged`. */
  readonly agedDraft?: SegmentDraft;
  /** The segment that would follow the list, up to the op before `head`. */
  readonly longestDraft?: SegmentDraft;
}

/** A segment whose file equals the database, with the seqs that the database had of it. */
export interface VerifiedSegment {
  readonly segment: Segment;
  readonly seqs: readonly bigint[];
}

export interface CutFacts extends Readings {
  readonly life: StreamLifetime;
  readonly rule: RetentionRule;
  readonly store: LifetimeStore['kind'];
  readonly hasArchive: boolean;
  /** The number of ops in a full segment. */
  readonly segmentOps: number;
  /** The newest op when the work began. It and later ops stay, so the work ends. */
  readonly head: bigint;
  /** Ops up to this seq are old enough to be cut. */
  readonly aged: bigint;
  /** The last comparison of this run. */
  readonly compared: VerifiedSegment | null;
  /** True if a reader held a due segment when this run last read the holders. */
  readonly isHeld: boolean;
  /** True if a draft of this run ended at an op that cannot be read. */
  readonly hasUnreadable: boolean;
}

export type CutStep =
  /** Read this fact, then call `nextStep` again. */
  | { readonly kind: 'read'; readonly what: keyof Readings }
  /** The stream was erased. The next run purges it first. */
  | { readonly kind: 'erased' }
  /** Ops are being rewritten. Nothing may be listed or cut until that has ended. */
  | { readonly kind: 'rewriting'; readonly sinceMs: number }
  /** Remove ops that a two-phase store still has below its floor. */
  | { readonly kind: 'sweep'; readonly last: bigint }
  /** Take the segments above the floor off the list, because the first of them is missing. */
  | { readonly kind: 'unlist_torn' }
  /** Take this segment and all later ones off the list, because it has no file and its rule archives now. */
  | { readonly kind: 'unlist_fileless'; readonly segment: Segment }
  /** Compare the file with the database. It may have been written months ago (LIF-2). */
  | { readonly kind: 'compare'; readonly segment: Segment }
  /** Raise the floor over ops that the archive has. */
  | { readonly kind: 'cut'; readonly segment: Segment; readonly seqs: readonly bigint[] }
  /** Raise the floor over ops that have no file, and are then gone for good. */
  | { readonly kind: 'delete'; readonly segment: Segment }
  /** Store the file, unless the rule deletes, and list the segment. */
  | { readonly kind: 'write_segment'; readonly draft: SegmentDraft }
  /** Nothing is left to do but to note the head at which to look for a full segment again. */
  | { readonly kind: 'look_later'; readonly lookAt: bigint }
  | { readonly kind: 'done' };

/** Work in progress comes first: a sweep before the next cut, and a cut before the next segment. */
export function nextStep(facts: CutFacts): CutStep {
  if (facts.life.listStart !== facts.life.erasedThrough) return { kind: 'erased' };
  if (facts.life.rewriting !== undefined) return { kind: 'rewriting', sinceMs: facts.life.rewriting.sinceMs };
  if (facts.store === 'two_phase') {
    if (facts.unswept === undefined) return { kind: 'read', what: 'unswept' };
    if (facts.unswept > 0n) return { kind: 'sweep', last: facts.unswept };
  }
  return stepOfOldest(facts) ?? stepOfListing(facts);
}

/** Returns the first reader that needs an op of the segment (LIF-4). */
export function holderOf(segment: Segment, holders: readonly Holder[]): Holder | undefined {
  return holders.find(({ through }) => through < segment.last);
}

export function isFull({ ops, bytes, burned }: SegmentDraft, segmentOps: number): boolean {
  return ops >= segmentOps || bytes >= SEGMENT_BYTES || burned.length >= SEGMENT_GAPS;
}

/** Decides what happens to the oldest segment above the floor. Returns null if nothing is due. */
function stepOfOldest(facts: CutFacts): CutStep | null {
  const { life: state, rule, oldest: segment, compared } = facts;
  if (state.floor >= state.listed) return null;
  if (segment === undefined) return { kind: 'read', what: 'oldest' };
  // A backup of a two-phase store may have the end of the list without one of its segments.
  const isTorn = segment === null || segment.after > state.floor;
  if (isTorn && facts.store === 'two_phase') return { kind: 'unlist_torn' };
  if (segment === null) return null;
  if (segment.digest === null && !rule.deletes) return { kind: 'unlist_fileless', segment };

  const isBegun = segment.after < state.floor;
  const isDue = isBegun || segment.last <= facts.aged || isSurplus(state, rule, segment);
  if (!isDue) return null;
  // The newest op always stays. After a failover it may be lower than the head was when the work began.
  if (facts.newestOp === undefined) return { kind: 'read', what: 'newestOp' };
  if (facts.newestOp <= segment.last) return null;
  if (facts.holders === undefined) return { kind: 'read', what: 'holders' };
  if (holderOf(segment, facts.holders) !== undefined) return null;

  if (segment.digest === null) return { kind: 'delete', segment };
  if (compared?.segment.digest !== segment.digest) return { kind: 'compare', segment };
  return { kind: 'cut', segment, seqs: compared.seqs };
}

/** The next segment is listed when its ops are due by their age, or when it is full. */
function stepOfListing(facts: CutFacts): CutStep {
  const { life: state, rule, head, segmentOps, agedDraft, longestDraft } = facts;
  if (facts.aged > state.listed && !facts.isHeld) {
    if (agedDraft === undefined) return { kind: 'read', what: 'agedDraft' };
    if (agedDraft.ops > 0) return { kind: 'write_segment', draft: agedDraft };
  }
  const wantsFullSegments = rule.deletes ? Math.min(rule.ops, rule.bytes) < Infinity : facts.hasArchive;
  if (!wantsFullSegments || head < state.lookAt) return { kind: 'done' };
  if (longestDraft === undefined) return { kind: 'read', what: 'longestDraft' };
  if (isFull(longestDraft, segmentOps)) return { kind: 'write_segment', draft: longestDraft };
  if (facts.hasUnreadable) return { kind: 'done' };
  // Check again when the segment may be full or has doubled in size. Otherwise each run would read every stream's end.
  const moreOps = Math.min(longestDraft.ops + 1, segmentOps - longestDraft.ops);
  return { kind: 'look_later', lookAt: head + BigInt(moreOps) };
}
