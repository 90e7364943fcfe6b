/** Compares the files of a stream in the archive with what the log lists, by their names. `verify` reads them. */
import type { Archive } from '@tidemark/archive';
import type { Gap, Segment, StreamLifetime } from '@tidemark/op-store';
import { goneThrough, readLifetimes, pagesOf, shortLists } from '../pages.ts';
import type { LifetimeOptions } from '../options.ts';
import { fileOf, folderOf, rangeOf } from '../read/segment.ts';
import { notedErasure, purge } from './erasure.ts';

export interface ListedFiles {
  /** The lifetime as it was before the files were listed. */
  readonly life: StreamLifetime;
  /** All segments that readers need, or will need after the next cuts, in ascending order. */
  readonly segments: readonly Segment[];
  /** The segments whose file is missing, including those that were given up. */
  readonly absent: readonly Segment[];
}

export interface Glance {
  readonly stream: string;
  /** True if the archive has a file for each listed segment, and nothing is given up. If false, call `listedFiles`. */
  readonly isWhole: boolean;
}

/**
 * Yields a quick check of each stream that has ops, in the store's order. A page of streams takes a fixed number of
 * statements.
 */
export async function* glances(
  options: LifetimeOptions,
  archive: Archive,
  after: string | null,
): AsyncGenerator<Glance> {
  for await (const page of pagesOf((last, limit) => options.database.streams(last, limit, 'store'), after)) {
    const streams = page.map(({ stream }) => stream);
    const lists = await shortLists(options, await readLifetimes(options, streams));
    for (const stream of streams) {
      const segments = lists.get(stream);
      yield { stream, isWhole: segments !== undefined && (await absentOf(archive, stream, segments)).length === 0 };
    }
  }
}

async function absentOf(archive: Archive, stream: string, segments: readonly Segment[]): Promise<Segment[]> {
  if (segments.length === 0) return [];
  const folder = folderOf(stream);
  const files = new Set((await archive.files(folder)).map((name) => `${folder}/${name}`));
  return segments.filter((segment) => segment.digest !== null && !files.has(fileOf(stream, segment)));
}

export async function listedFiles(
  { lifetime }: LifetimeOptions,
  archive: Archive,
  stream: string,
): Promise<ListedFiles> {
  const state = await lifetime.stream(stream);
  const listed: Segment[] = [];
  for (let at = goneThrough(state); at < state.listed;) {
    const segment = await lifetime.segmentAbove(stream, at);
    if (segment === null || segment.last > state.listed) break;
    listed.push(segment);
    at = segment.last;
  }
  if (listed.length === 0) return { life: state, segments: [], absent: [] };
  // A file is stored before it is listed, so only an erasure can have removed one in between.
  const absent = await absentOf(archive, stream, listed);
  const { erasedThrough } = await lifetime.stream(stream);
  const isKept = ({ last }: Segment) => last > erasedThrough;
  return { life: state, segments: listed.filter(isKept), absent: absent.filter(isKept) };
}

/** Returns the given-up range that contains this seq. */
export function givenUpAt({ givenUp }: Pick<StreamLifetime, 'givenUp'>, seq: bigint): Gap | undefined {
  return givenUp?.find(([from, to]) => from <= seq && seq <= to);
}

/** The absent segments that nobody has given up. */
export function missingOf({ life: state, absent }: ListedFiles): Segment[] {
  return absent.filter(({ after }) => givenUpAt(state, after + 1n) === undefined);
}

/** Returns the missing segments whose ops have left the database, so that their readers fail. */
export function lostOf(files: ListedFiles): Segment[] {
  return missingOf(files).filter(({ after }) => after < files.life.floor);
}

/** Returns a message that names the files and both ways to fix the problem. */
export function lostText(stream: string, lost: readonly Segment[]): string {
  const more = lost.length > 1 ? ` and ${lost.length - 1} more files` : '';
  const what = `the archive lacks ${fileOf(stream, lost[0]!)}${more} of stream ${JSON.stringify(stream)}`;
  return `${what}: copy what is missing from the newest copy of the archive, or if there is none, run \`tidemark log give-up\` for that stream`;
}

/**
 * Repeats the stream's last erasure in an archive that has missed it (LIF-10). Returns true if it had missed it. Only
 * the owner of the archive may call this.
 */
export async function purgeAgain(options: LifetimeOptions, archive: Archive, stream: string): Promise<boolean> {
  const { listStart } = await options.lifetime.stream(stream);
  if (listStart === 0n) return false;
  const folder = folderOf(stream);
  const hasFiles = (await archive.files(folder)).some((name) => (rangeOf(name)?.after ?? listStart) < listStart);
  if (!hasFiles && ((await notedErasure(archive, folder))?.through ?? 0n) >= listStart) return false;
  await purge(options, stream);
  return true;
}

/**
 * Calls `purgeAgain` for all erased streams, including those without a folder in the archive, because older backups of
 * the log need its erasure notes.
 */
export async function purgeAllAgain(options: LifetimeOptions, archive: Archive): Promise<void> {
  const { lifetime, log } = options;
  for await (const stream of lifetime.kind === 'two_phase' ? lifetime.due.all() : await lifetime.erased())
    if (await purgeAgain(options, archive, stream)) log.warn({ stream }, 'erasure repeated in an older archive');
}
