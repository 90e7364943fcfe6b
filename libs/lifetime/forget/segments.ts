/** The part of a rewrite that concerns segments: those in the stream's list, and other files in its folder. */
import { type Archive, ColdFile } from '@tidemark/archive';
import type { Segment, SequencedOp, StreamLifetime } from '@tidemark/op-store';
import type { Op } from '@tidemark/wire';
import { forgottenLike } from '@tidemark/wire/forget';
import type { LifetimeOptions } from '../options.ts';
import { goneThrough } from '../pages.ts';
import { fileOf, folderOf, lineOf, opIn, rangeOf, SegmentDraft, type SegmentText } from '../read/segment.ts';
import { checkSegment, readSegment, readUnlessReplaced, readUnlisted } from '../read/segment-cache.ts';
import { isReplacementNote, noteReplacement } from '../read/segment-versions.ts';
import { wholeLog } from '../read/whole-log.ts';
import { listedFiles, purgeAgain } from '../retention/listed-files.ts';
import { printsOf } from '../retention/sweep.ts';
import { relist } from './replaced-files.ts';
import type { OpsBySeq } from './rows.ts';

const PAGE_OPS = 500;

/** Yields the listed segments that have any of the seqs, with those seqs, in ascending order. */
export async function* segmentsWith(
  { lifetime }: LifetimeOptions,
  stream: string,
  state: StreamLifetime,
  seqs: Iterable<bigint>,
): AsyncGenerator<{ readonly segment: Segment; readonly inside: readonly bigint[] }> {
  let left = [...seqs].filter((seq) => seq > goneThrough(state) && seq <= state.listed).sort((a, b) => Number(a - b));
  while (left.length > 0) {
    const segment = await lifetime.segmentAbove(stream, left[0]! - 1n);
    if (segment === null || segment.last > state.listed) return;
    const inside = left.filter((seq) => seq > segment.after && seq <= segment.last);
    if (inside.length > 0) yield { segment, inside };
    left = left.filter((seq) => seq > segment.last);
  }
}

/**
 * Gives the listed segments the stand-ins of these ops. A new file is read back before it is listed, and the old one is
 * removed after that. Returns false if the stream was erased, or another request has taken over, since it was `noted`.
 */
export async function rewriteSegments(
  options: LifetimeOptions,
  stream: string,
  noted: StreamLifetime,
  ops: OpsBySeq,
): Promise<boolean> {
  const { archive, lifetime } = options;
  const change = ({ seq, op }: SequencedOp) => (ops.get(seq)?.opId === op.opId ? forgottenLike(ops.get(seq)!, op) : op);
  const mayList = (state: StreamLifetime) => isCurrent(noted, state);
  for await (const { segment } of segmentsWith(options, stream, noted, ops.keys())) {
    if (segment.digest === null) {
      const next = await redraftFileless(options, stream, segment, change);
      if (!(await relist(options, stream, segment, next, mayList))) return false;
      continue;
    }
    const text = await readUnlessReplaced(lifetime, stream, segment, () => readSegment(archive, stream, segment));
    if (text === null) return false;
    const draft = redraft(segment, text, change);
    if (draft.chain === segment.chain) continue;
    const stored = await storeReplacement(options, stream, noted, fileOf(stream, segment), draft);
    if (stored === null || !(await relist(options, stream, segment, stored, mayList))) return false;
    await archive!.remove(fileOf(stream, segment));
  }
  return true;
}

const isCurrent = (noted: StreamLifetime, now: StreamLifetime): boolean =>
  now.rewrites === noted.rewrites && now.erasedThrough === noted.erasedThrough;

/** A segment that is to be deleted has no file, but a chain and hashes of its rows. */
async function redraftFileless(
  { database }: LifetimeOptions,
  stream: string,
  segment: Segment,
  change: (op: SequencedOp) => Op,
): Promise<Segment> {
  const draft = new SegmentDraft(segment.after, segment.prev);
  // An op in a gap was stored late, and is no part of the segment.
  const isBurned = (seq: bigint) => segment.burned?.some(([from, to]) => from <= seq && seq <= to);
  for (let at = segment.after; at < segment.last;) {
    const page = await database.readAhead(stream, at, Math.min(PAGE_OPS, segment.ops));
    for (const { seq, op } of page)
      if (op !== null && seq <= segment.last && !isBurned(seq))
        draft.add(seq, lineOf({ seq, op: change({ seq, op }) }));
    at = page.at(-1)?.seq ?? segment.last;
  }
  // A restored database may lack ops of the segment, and only the old chain shows that.
  const next = draft.ops === segment.ops ? draft.withoutFile() : segment;
  if (segment.prints === undefined) return next;
  return { ...next, prints: [...new Set([...segment.prints, ...printsOf(draft.lines(), { mayBeRewritten: true })])] };
}

function redraft(
  { after, prev }: Pick<Segment, 'after' | 'prev'>,
  text: SegmentText,
  change: (op: SequencedOp) => Op,
): SegmentDraft {
  const draft = new SegmentDraft(after, prev);
  for (const line of text.lines()) {
    const stored = opIn(line);
    const op = change(stored);
    draft.add(stored.seq, op === stored.op ? line : lineOf({ seq: stored.seq, op }));
  }
  return draft;
}

/** Stores the file, and reads it back. Returns null if the stream was erased, or another request has taken over. */
async function storeReplacement(
  options: LifetimeOptions,
  stream: string,
  noted: StreamLifetime,
  replaced: string,
  draft: SegmentDraft,
): Promise<Segment | null> {
  const archive = options.archive!;
  const { segment, file } = await draft.pack(stream);
  await noteReplacement(archive, replaced, fileOf(stream, segment));
  await archive.put(fileOf(stream, segment), file);
  const [checked] = await Promise.allSettled([checkSegment(archive, stream, segment)]);
  if (!isCurrent(noted, await options.lifetime.stream(stream))) {
    await removeIfOutdated(options, stream, draft);
    return null;
  }
  if (checked.status === 'rejected') throw checked.reason;
  return segment;
}

/**
 * Removes a file that was written too late to be listed, if the log has erased its ops or replaced values of them. Any
 * other file stays, because another relay may be about to list the same one.
 */
export async function removeIfOutdated(options: LifetimeOptions, stream: string, draft: SegmentDraft): Promise<void> {
  const { archive, lifetime } = options;
  const isErased = (await lifetime.stream(stream)).erasedThrough > draft.after;
  if (!isErased && !(await lacksStandIns(options, stream, draft))) return;
  if (isErased || (await lifetime.segmentAbove(stream, draft.after))?.chain !== draft.chain)
    await archive?.remove(fileOf(stream, draft));
}

async function lacksStandIns(options: LifetimeOptions, stream: string, draft: SegmentDraft): Promise<boolean> {
  const drafted = new Map(Array.from(draft.lines().map(opIn), ({ seq, op }) => [seq, op]));
  const log = wholeLog(options);
  for (let at = draft.after; at < draft.last;) {
    const page = await log.readAhead(stream, at, PAGE_OPS);
    for (const { seq, op } of page) {
      const copy = drafted.get(seq);
      if (op !== null && op.opId === copy?.opId && forgottenLike(op, copy) !== copy) return true;
    }
    at = page.at(-1)?.seq ?? draft.last;
  }
  return false;
}

/**
 * Gives the stand-ins to the files that the log does not list. They are from a crash, from a segment that was written
 * again, or from before a restore, and then have the ops at other seqs. Returns those that cannot be read, or else
 * false like `rewriteSegments`.
 */
export async function rewriteOtherFiles(
  options: LifetimeOptions,
  stream: string,
  noted: StreamLifetime,
  ops: OpsBySeq,
): Promise<string[] | false> {
  const { archive, lifetime } = options;
  if (archive === null) return [];
  // An interrupted request may have stored a file just after an erasure.
  await purgeAgain(options, archive, stream);
  const files = await filesOf(archive, stream);
  const listed = new Set((await listedFiles(options, archive, stream)).segments.map((one) => fileOf(stream, one)));
  // Otherwise one of the files may be about to be listed.
  if (!isCurrent(noted, await lifetime.stream(stream))) return false;
  const byId = new Map(ops.values().map((op) => [op.opId, op]));
  const unreadable: string[] = [];
  for (const { name, after, last } of files) {
    if (listed.has(name) || last <= goneThrough(noted)) continue;
    if (!name.endsWith('.gz')) {
      // An interrupted write has left it.
      await archive.remove(name);
      continue;
    }
    const found = await readUnlisted(archive, name).catch((thrown: unknown) => {
      if (thrown instanceof ColdFile) return null;
      throw thrown;
    });
    if (found === null) {
      unreadable.push(name);
      continue;
    }
    const draft = redraft({ after, prev: found.prev }, found.text, ({ op }) => asCopyOf(byId.get(op.opId), op));
    if (fileOf(stream, { after, last, chain: draft.chain }) === name) continue;
    if ((await storeReplacement(options, stream, noted, name, draft)) === null) return false;
    await archive.remove(name);
  }
  return unreadable;
}

/** Events without an id can share an op id after a restore, and a resent event has another time. */
function asCopyOf(rewritten: Op | undefined, op: Op): Op {
  if (rewritten === undefined) return op;
  const next = forgottenLike(rewritten, op);
  return op.wallClock === rewritten.wallClock || next.value === rewritten.value ? next : op;
}

/** Returns the files of ops that a rule has deleted from the log since it archived them. No search finds these ops. */
export async function unservedFiles({ archive, lifetime }: LifetimeOptions, stream: string): Promise<string[]> {
  const { ruleDeletedThrough } = await lifetime.stream(stream);
  if (archive === null || ruleDeletedThrough === 0n) return [];
  return (await filesOf(archive, stream)).filter(({ after }) => after < ruleDeletedThrough).map(({ name }) => name);
}

/** Lists the files with ops in the stream's folder, also partly written ones. */
async function filesOf(archive: Archive, stream: string) {
  const folder = folderOf(stream);
  return (await archive.files(folder)).flatMap((name) => {
    const range = isReplacementNote(name) ? null : rangeOf(name);
    return range === null ? [] : { ...range, name: `${folder}/${name}` };
  });
}
