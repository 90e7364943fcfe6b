/**
 * A rewrite gives the file of a segment another name, since the name has its chain. It notes both names in that of an
 * empty file, `FIRST-LAST-OLD-NEW.replaced`. By these notes a log that is older or newer than its archive finds the
 * file of each listed segment. The file itself says nothing of its past, so one name always means the same bytes.
 */
import type { Archive } from '@tidemark/archive';
import { folderOf } from './segment.ts';

const NOTE = /^(.*\d{19}-\d{19})-([0-9a-f]{16})-([0-9a-f]{16})\.replaced$/;
const ENDING = '.ndjson.gz';

export const isReplacementNote = (name: string): boolean => NOTE.test(name);

/** Both are names with their folder. Call it before the new file is stored. */
export function noteReplacement(archive: Archive, old: string, next: string): Promise<void> {
  const chain = next.slice(next.lastIndexOf('-') + 1, -ENDING.length);
  return archive.put(`${old.slice(0, -ENDING.length)}-${chain}.replaced`, new Uint8Array());
}

/** Returns the names of the stream's files, with their folder. */
export async function namesIn(archive: Archive, stream: string): Promise<string[]> {
  return (await archive.files(folderOf(stream))).map((name) => `${folderOf(stream)}/${name}`);
}

export function pairsIn(names: readonly string[]): { readonly old: string; readonly next: string }[] {
  return names.flatMap((note) => {
    const [, range, old, next] = NOTE.exec(note) ?? [];
    return range === undefined ? [] : { old: `${range}-${old}${ENDING}`, next: `${range}-${next}${ENDING}` };
  });
}

/** Returns the name, and then those of the files that have replaced it, as far as the notes among `names` tell. */
export function versionsFrom(name: string, names: readonly string[]): string[] {
  const pairs = pairsIn(names);
  const versions = new Set([name]);
  for (const version of versions) for (const { old, next } of pairs) if (old === version) versions.add(next);
  return [...versions];
}
