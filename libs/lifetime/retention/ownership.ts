/**
 * Only one log may write to an archive (LIF-15). Both hold the id of the log and a number, `run`, which is raised first
 * in the log and then in the archive. So a log that finds a higher number in the archive is a copy, or has one, and a
 * log that finds a lower one has an older copy of its archive.
 */
import type { Archive } from '@tidemark/archive';
import { Fault } from '@tidemark/kernel';
import type { LogLifetime } from '@tidemark/op-store';
import { changeLog, enabledLog, type LifetimeOptions, membersOf } from '../options.ts';
import { glances, listedFiles, missingOf, purgeAllAgain } from './listed-files.ts';

export const MARKER = 'archive.json';

export interface Marker extends Pick<LogLifetime, 'id' | 'run'> {
  /** The base of the owner's timeline. */
  readonly base: bigint;
}

/** Returns null if the archive has no marker. Throws `corrupt` if the marker is damaged. */
export async function readMarker(archive: Archive): Promise<Marker | null> {
  const file = await archive.get(MARKER);
  if (file === null) return null;
  const { format, log, run, base = '0' } = membersOf(file);
  if (format === 1 && typeof log === 'string' && typeof run === 'number' && /^\d+$/.test(String(base)))
    return { id: log, run, base: BigInt(String(base)) };
  throw new Fault('corrupt', `${MARKER} in ${archive.where} is damaged, or of a newer build: restore it from a copy`);
}

export function writeMarker(archive: Archive, { id, run, bases }: LogLifetime): Promise<void> {
  const base = bases.at(-1)?.toString();
  return archive.put(MARKER, Buffer.from(`${JSON.stringify({ format: 1, log: id, run, base })}\n`));
}

const isBehind = (log: LogLifetime, marker: Marker | null): boolean => marker?.id === log.id && marker.run > log.run;

/**
 * Whether the archive has missed a claim of this log. The log must be read before the marker. The log's run is one
 * ahead during a claim.
 */
export function isOlder(log: LogLifetime, marker: Marker | null): boolean {
  return marker?.id === log.id && marker.run < Math.max(log.markedRun ?? 0, log.run - 1);
}

export const NO_ARCHIVE =
  'this log has an archive, but TIDEMARK_ARCHIVE is not set, so its archived ops cannot be read: set it; to turn retention off, remove only RELAY_RETENTION_FILE';

export const OLDER =
  'the archive is an older copy, or the relays have different ones: give all the newest in TIDEMARK_ARCHIVE, and run `tidemark log recover`';

/**
 * The decision for `beginTimeline` when the archive is ahead of the log. The archive cannot tell which of two logs is
 * the copy, or how long both have been running.
 */
export function timelineBeside(log: LogLifetime, marker: Marker | null): Partial<LogLifetime> | null {
  if (marker === null || !isBehind(log, marker)) return null;
  return log.unrecovered === null || marker.base >= log.bases.at(-1)! ? { mayHaveForked: true } : null;
}

/** Returns why the log may not change the archive, or null if it may. The marker must be read before the log. */
export function obstacle(log: LogLifetime, marker: Marker | null): string | null {
  if (marker === null) return `the archive of log ${log.id} has no ${MARKER}: mount it, or correct TIDEMARK_ARCHIVE`;
  if (marker.id !== log.id)
    return `the archive belongs to another log, ${marker.id}: give each installation its own TIDEMARK_ARCHIVE`;
  if (log.unrecovered === null && !isBehind(log, marker)) return null;
  return 'this log is a copy, or a copy has taken its archive: if the other one is gone, run `tidemark log recover`';
}

/**
 * Begins a timeline if the archive shows that the log is a copy (LIF-12). Throws `conflict` if the log may not change
 * the archive.
 */
export async function assertOwner({ lifetime }: LifetimeOptions, archive: Archive): Promise<Marker | null> {
  const { run } = await enabledLog(lifetime);
  const marker = await readMarker(archive);
  // The archive is unclaimed. This result also holds if another relay has claimed it just now.
  if (marker === null && run === 0) return null;
  await lifetime.beginTimeline((log) => timelineBeside(log, marker));
  const problem = obstacle(await enabledLog(lifetime), marker);
  if (problem !== null) throw new Fault('conflict', problem);
  return marker;
}

/**
 * Claims the archive. Call it before changing the archive, so that all earlier copies of the log and the archive are
 * recognised as copies. Throws the faults of `assertOwner`, and `conflict` if the archive is an older copy that lacks
 * files.
 */
export async function claimArchive(options: LifetimeOptions, archive: Archive): Promise<void> {
  const { lifetime, random } = options;
  const before = await enabledLog(lifetime);
  const marker = await assertOwner(options, archive);
  let run = marker?.run ?? 0;
  if (marker === null) {
    const id = Buffer.from(random.bytes(16)).toString('hex');
    const named = await changeLog(lifetime, (log) => ({ id: log.id || id, unrecovered: null }));
    await writeMarker(archive, named);
    run = named.run;
  } else if (isOlder(before, marker)) {
    await checkOlder(options, archive, marker, before);
    // Ownership is checked again, because the check above may have taken a long time.
    await assertOwner(options, archive);
    await writeMarker(archive, before);
    run = before.run;
  }
  // While the archive refuses writes, the log stays one ahead and no more.
  const raised = await changeLog(lifetime, (log) => (log.run === run ? { run: run + 1, mayHaveForked: false } : null));
  await writeMarker(archive, raised);
  await changeLog(lifetime, ({ markedRun = 0 }) => (markedRun < raised.run ? { markedRun: raised.run } : null));
}

export type ArchiveClaimer = (archive: Archive) => Promise<void>;

/**
 * Like `claimArchive`, but runs one claim at a time, because some buckets accept only one write a second to the marker.
 * All callers that arrive during a claim share the next one. They cannot join the running claim, which would miss a
 * copy that was made since it began.
 */
export function sharedClaim(options: LifetimeOptions): ArchiveClaimer {
  let running: Promise<unknown> = Promise.resolve();
  let next: Promise<void> | null = null;
  const begin: ArchiveClaimer = (archive) => {
    next = null;
    const claim = claimArchive(options, archive);
    running = Promise.allSettled([claim]);
    return claim;
  };
  return (archive) => (next ??= running.then(() => begin(archive)));
}

/**
 * Repeats the erasures that an older archive has missed, and refuses it if it lacks a listed file. Its marker is the
 * only sign of its age, and stays until both are done. Relays that overtake each other with their claims also get here.
 */
async function checkOlder(options: LifetimeOptions, archive: Archive, marker: Marker, log: LogLifetime): Promise<void> {
  options.log.warn(
    { archive_run: marker.run, log_run: log.run },
    'the archive is older than the log, so its files are checked: all relays need the same, newest TIDEMARK_ARCHIVE',
  );
  await purgeAllAgain(options, archive);
  let missing = 0;
  for await (const { stream, isWhole } of glances(options, archive, null))
    if (!isWhole) missing += missingOf(await listedFiles(options, archive, stream)).length;
  if (missing > 0) throw new Fault('conflict', `${OLDER}; it lacks ${missing} of the listed segments`);
}
