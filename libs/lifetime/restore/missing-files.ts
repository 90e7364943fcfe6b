/** The operator's tools for listed segments whose files are missing from the archive (LIF-7). */
import type { Archive } from '@tidemark/archive';
import { Fault, lowest } from '@tidemark/kernel';
import { type Gap, type Segment, untilSaved } from '@tidemark/op-store';
import type { LostFiles } from '@tidemark/wire/responses';
import { enabledLog, type LifetimeOptions } from '../options.ts';
import { givenUpAt, glances, type ListedFiles, listedFiles, lostOf, lostText } from '../retention/listed-files.ts';
import { obstacle, readMarker } from '../retention/ownership.ts';

export interface GivenUp {
  /** The seqs that this call gives up, and how many ops they have at most. */
  readonly ranges: readonly Gap[];
  readonly ops: number;
}

/** A step begins no further stream after this time. */
const STEP_MS = 5000;

/**
 * Runs one step of a walk over the log's streams that looks for the files of their cut ops. It reads no file and writes
 * nothing.
 */
export async function findLost(options: LifetimeOptions, after: string | null): Promise<LostFiles> {
  const { archive, clock } = options;
  if (archive === null) throw new Fault('conflict', 'nothing was checked: this relay has no TIDEMARK_ARCHIVE');
  const endsAtMs = clock.monotonic() + STEP_MS;
  const problems: string[] = [];
  for await (const { stream, isWhole } of glances(options, archive, after)) {
    const lost = isWhole ? [] : lostOf(await listedFiles(options, archive, stream));
    if (lost.length > 0) problems.push(lostText(stream, lost));
    if (clock.monotonic() >= endsAtMs) return { problems, next: stream };
  }
  return { problems, next: null };
}

/**
 * Gives up the cut ops of a stream whose files are missing: their readers get a 410, and folds skip them. It is
 * idempotent and removes nothing, and `recover` undoes it for a file that turns up. Throws `conflict` if the archive is
 * not the log's own, because every file would seem to be missing, and `not_found` if there is no such stream.
 */
export async function giveUp(options: LifetimeOptions, stream: string, { isDryRun = false } = {}): Promise<GivenUp> {
  const { archive, database, lifetime } = options;
  if (archive === null) throw new Fault('conflict', 'nothing was given up: this relay has no TIDEMARK_ARCHIVE');
  const [marker, log] = [await readMarker(archive), await enabledLog(lifetime)];
  if (marker?.id !== log.id) {
    const ifLost = 'if the whole archive is lost, run `tidemark log recover` first';
    throw new Fault('conflict', `nothing was given up: ${obstacle(log, marker)}; ${ifLost}`);
  }
  if ((await database.head(stream)) === 0n)
    throw new Fault('not_found', `stream ${JSON.stringify(stream)} has never had an op: check its name`);
  return untilSaved(async () => {
    const files = await listedFiles(options, archive, stream);
    const { life: state, absent } = files;
    const lost = lostOf(files);
    const given = { ranges: cutRanges(lost, state.floor), ops: lost.reduce((sum, { ops }) => sum + ops, 0) };
    if (isDryRun || lost.length === 0) return given;
    return (await lifetime.save(stream, { ...state, givenUp: cutRanges(absent, state.floor) })) && given;
  });
}

/**
 * Repairs what needs no decision. Ops that were given up are served again if their files are back, and retention
 * rewrites missing files whose ops are still in the database. Returns the segments that readers still cannot read.
 */
export function repairList(options: LifetimeOptions, archive: Archive, stream: string): Promise<Segment[]> {
  return untilSaved(async () => {
    const files = await listedFiles(options, archive, stream);
    const { life: state, absent } = files;
    const stillGivenUp = absent.filter(({ after }) => givenUpAt(state, after + 1n) !== undefined);
    const givenUp = cutRanges(stillGivenUp, state.floor);
    const shorter = withoutUncutAbsent(files);
    if (shorter === null && String(givenUp) === String(state.givenUp ?? [])) return lostOf(files);
    return (await options.lifetime.save(stream, { ...state, ...shorter, givenUp })) && lostOf(files);
  });
}

/**
 * Shortens the list so that it ends before the first absent segment above the floor. Returns null if there is no such
 * segment.
 */
function withoutUncutAbsent({ life: state, segments, absent }: ListedFiles) {
  const first = absent.find(({ after }) => after >= state.floor);
  if (first === undefined) return null;
  const kept = segments.filter(({ last }) => last > state.floor && last <= first.after);
  return {
    listed: first.after,
    chain: first.prev,
    keptOps: kept.reduce((sum, { ops }) => sum + ops, 0),
    keptBytes: kept.reduce((sum, { bytes }) => sum + bytes, 0),
    lookAt: 0n,
  };
}

/** Returns the seqs of these segments up to the floor. Adjacent segments become one range. */
function cutRanges(segments: readonly Segment[], floor: bigint): Gap[] {
  const ranges: Gap[] = [];
  for (const { after, last } of segments.filter((segment) => segment.after < floor)) {
    const from = ranges.at(-1)?.[1] === after ? ranges.pop()![0] : after + 1n;
    ranges.push([from, lowest(last, floor)]);
  }
  return ranges;
}
