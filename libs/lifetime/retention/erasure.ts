import type { Archive } from '@tidemark/archive';
import { asFault, Fault } from '@tidemark/kernel';
import { NO_LIFETIME } from '@tidemark/op-store';
import { changeStream, type LifetimeParts, membersOf } from '../parts.ts';
import { folderOf, rangeOf } from '../read/segment.ts';
import { claimArchive } from './ownership.ts';

const ERASED = 'erased.json';

/** The content of erased.json, for copies that were made before the erasure. */
export interface Erasure {
  readonly stream: string;
  /** The head at that time. */
  readonly through: bigint;
  /** Of the log's timeline: a copy may have ops of older timelines above that head. */
  readonly base: bigint;
  readonly atMs: number;
}

/** As OpStore.erase, with segments and remembered ids (LIF-10). Fault `conflict`: this relay may not change the archive, and nothing was erased. */
export async function erase(parts: LifetimeParts, stream: string): Promise<bigint> {
  const { database, lifetime, archive } = parts;
  const log = await lifetime.log();
  if (log === null) return database.erase(stream);
  if (archive !== null) await claimArchive(parts, archive);
  else if (log.run > 0) throw new Fault('conflict', 'this log has an archive: set TIDEMARK_ARCHIVE to erase a stream');
  const head = await database.head(stream);
  if (head === 0n) return 0n;
  if (archive !== null)
    await noteErasure(archive, { stream, through: head, base: log.bases.at(-1) ?? 0n, atMs: parts.clock.now() });
  const stored = await database.erase(stream);
  try {
    const { archivedOps, listStart, erasedThrough } = await lifetime.stream(stream);
    await purge(parts, stream);
    return stored + BigInt(listStart < erasedThrough ? archivedOps : 0);
  } catch (cause) {
    const { code, message } = asFault(cause);
    throw new Fault(code, `erased, but files or op ids are left: erase it again; ${message}`, {
      outcome: 'partly',
      cause,
    });
  }
}

/** Removes what the last erasure has left: segment list, ids and files, in this order. Answers the seq of that erasure. Idempotent. */
export async function purge({ lifetime, archive }: LifetimeParts, stream: string): Promise<bigint> {
  const { listStart } = await changeStream(lifetime, stream, (life) => {
    const { version, listStart, erasedThrough, erasedAtMs, erasureWarning, folds, readers, jumps } = life;
    const kept = { version, erasedThrough, erasedAtMs, erasureWarning, folds, readers, jumps };
    return listStart === erasedThrough
      ? null
      : { ...NO_LIFETIME, ...kept, listStart: erasedThrough, floor: erasedThrough, listed: erasedThrough };
  });
  await lifetime.forgetIds(stream, listStart);
  if (archive === null) return listStart;
  const folder = folderOf(stream);
  const noted = (await notedErasure(archive, folder)) ?? { stream, through: 0n, base: 0n, atMs: 0 };
  if (noted.through < listStart) await noteErasure(archive, { ...noted, through: listStart });
  for (const name of await archive.files(folder))
    if ((rangeOf(name)?.after ?? listStart) < listStart) await archive.remove(`${folder}/${name}`);
  return listStart;
}

export function noteErasure(archive: Archive, { stream, through, base, atMs }: Erasure): Promise<void> {
  const text = JSON.stringify({ format: 1, stream, through: String(through), base: String(base), at_ms: atMs });
  return archive.put(`${folderOf(stream)}/${ERASED}`, Buffer.from(`${text}\n`));
}

/** The last erasure that was begun in a folder; null: there was none. Fault `corrupt`. */
export async function notedErasure(archive: Archive, folder: string): Promise<Erasure | null> {
  const file = await archive.get(`${folder}/${ERASED}`);
  if (file === null) return null;
  const { stream, through, base = '0', at_ms: atMs = 0 } = membersOf(file);
  const isSeq = (text: unknown): text is string => typeof text === 'string' && /^\d{1,19}$/.test(text);
  if (typeof stream === 'string' && folderOf(stream) === folder && isSeq(through) && isSeq(base))
    return { stream, through: BigInt(through), base: BigInt(base), atMs: Number(atMs) };
  throw new Fault('corrupt', `${folder}/${ERASED} in the archive is damaged: put it back from a copy`);
}
