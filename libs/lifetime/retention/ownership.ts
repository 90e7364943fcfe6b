/**
 * One log writes an archive (LIF-15). Both hold the id of the log and a number, `run`, which is raised first in the log and then in the archive. So
 * a log that finds a higher number in the archive is a copy, or has one.
 */
import type { Archive } from '@tidemark/archive';
import { Fault } from '@tidemark/kernel';
import type { LogLifetime } from '@tidemark/op-store';
import { changeLog, enabledLog, type LifetimeParts, membersOf } from '../parts.ts';

export const MARKER = 'archive.json';

export interface Marker extends Pick<LogLifetime, 'id' | 'run'> {
  /** Of the owner's timeline. */
  readonly base: bigint;
}

/** null: there is none. Fault `corrupt`. */
export async function readMarker(archive: Archive): Promise<Marker | null> {
  const file = await archive.get(MARKER);
  if (file === null) return null;
  const { format, log, run, base = '0' } = membersOf(file);
  if (format === 1 && typeof log === 'string' && typeof run === 'number' && /^\d+$/.test(String(base)))
    return { id: log, run, base: BigInt(String(base)) };
  throw new Fault('corrupt', `${MARKER} in ${archive.where} is damaged, or of a newer build: put it back from a copy`);
}

export function writeMarker(archive: Archive, { id, run, bases }: LogLifetime): Promise<void> {
  const base = bases.at(-1)?.toString();
  return archive.put(MARKER, Buffer.from(`${JSON.stringify({ format: 1, log: id, run, base })}\n`));
}

const isBehind = (log: LogLifetime, marker: Marker | null): boolean => marker?.id === log.id && marker.run > log.run;

/** For beginTimeline. The archive cannot tell which of the two is the copy, nor since when both have run. */
export function timelineBeside(log: LogLifetime, marker: Marker | null): Partial<LogLifetime> | null {
  if (marker === null || !isBehind(log, marker)) return null;
  return log.unrecovered === null || marker.base >= log.bases.at(-1)! ? { mayHaveForked: true } : null;
}

/** Why the log may not change the archive; null: it may. The marker must be read before the log. */
export function obstacle(log: LogLifetime, marker: Marker | null): string | null {
  if (marker === null) return `the archive of log ${log.id} has no ${MARKER}: mount it, or correct TIDEMARK_ARCHIVE`;
  if (marker.id !== log.id)
    return `the archive belongs to another log, ${marker.id}: give each installation its own TIDEMARK_ARCHIVE`;
  if (log.unrecovered === null && !isBehind(log, marker)) return null;
  return 'this log is a copy, or a copy has taken its archive: if the other one is gone, run `tidemark log recover`';
}

/** Begins a timeline if the archive shows that the log is a copy (LIF-12). Fault `conflict`: the log may not change the archive. */
export async function assertOwner({ lifetime }: LifetimeParts, archive: Archive): Promise<Marker | null> {
  const { run } = await enabledLog(lifetime);
  const marker = await readMarker(archive);
  // Also if another relay has claimed it just now.
  if (marker === null && run === 0) return null;
  await lifetime.beginTimeline((log) => timelineBeside(log, marker));
  const problem = obstacle(await enabledLog(lifetime), marker);
  if (problem !== null) throw new Fault('conflict', problem);
  return marker;
}

/** Call it before the archive is changed: all copies that were made before then know that they are copies. Faults as for assertOwner. */
export async function claimArchive(parts: LifetimeParts, archive: Archive): Promise<void> {
  const { lifetime, random } = parts;
  let claimed: Pick<Marker, 'run'> | null = await assertOwner(parts, archive);
  if (claimed === null) {
    const id = Buffer.from(random.bytes(16)).toString('hex');
    const named = await changeLog(lifetime, (log) => ({ id: log.id || id, unrecovered: null }));
    await writeMarker(archive, named);
    claimed = named;
  }
  // While the archive refuses writes, the log stays one ahead and no more.
  const { run } = claimed;
  await writeMarker(
    archive,
    await changeLog(lifetime, (log) => (log.run === run ? { run: run + 1, mayHaveForked: false } : null)),
  );
}
