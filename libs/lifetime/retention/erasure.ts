import type { Archive } from '@tidemark/archive';
import { Fault } from '@tidemark/kernel';
import { NO_LIFETIME } from '@tidemark/op-store';
import { changeStream, type LifetimeOptions, membersOf } from '../options.ts';
import { folderOf, rangeOf } from '../read/segment.ts';

const ERASED = 'erased.json';

/** The content of erased.json, for copies that were made before the erasure. */
export interface Erasure {
  readonly stream: string;
  /** The head at the time of the erasure. */
  readonly through: bigint;
  /** The base of the log's timeline. A copy may have ops of older timelines above that head. */
  readonly base: bigint;
  readonly atMs: number;
}

/**
 * Removes what the last erasure has left: the segment list, the ids and the files, in this order. Returns the seq of
 * that erasure. It is idempotent.
 */
export async function purge({ lifetime, archive }: LifetimeOptions, stream: string): Promise<bigint> {
  const { listStart } = await changeStream(lifetime, stream, (state) => {
    const { version, listStart, erasedThrough, erasedAtMs, erasedAgainThrough, erasureWarning, folds, readers, jumps } =
      state;
    const kept = { version, erasedThrough, erasedAtMs, erasedAgainThrough, erasureWarning, folds, readers, jumps };
    const { rewrites, rewriting } = state;
    return listStart === erasedThrough
      ? null
      : {
          ...NO_LIFETIME,
          ...kept,
          rewrites,
          rewriting,
          listStart: erasedThrough,
          floor: erasedThrough,
          listed: erasedThrough,
        };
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

/**
 * Returns the last erasure that was begun in a folder, or null if there was none. Throws `corrupt` if its file is
 * damaged.
 */
export async function notedErasure(archive: Archive, folder: string): Promise<Erasure | null> {
  const file = await archive.get(`${folder}/${ERASED}`);
  if (file === null) return null;
  const { stream, through, base = '0', at_ms: atMs = 0 } = membersOf(file);
  const isSeq = (text: unknown): text is string => typeof text === 'string' && /^\d{1,19}$/.test(text);
  if (typeof stream === 'string' && folderOf(stream) === folder && isSeq(through) && isSeq(base))
    return { stream, through: BigInt(through), base: BigInt(base), atMs: Number(atMs) };
  throw new Fault('corrupt', `${folder}/${ERASED} in the archive is damaged: restore it from a copy`);
}
