import { type MarkerChange, storedKeyOf } from '../index.ts';
import { readFingerprint } from './format.ts';
import { putsOf } from './puts.ts';
import type { ReserveOptions } from './reserve.ts';

/** See Deduplicator.saveMarkers. Calls must not overlap. */
export async function saveMarkers(
  { level, writes }: ReserveOptions,
  changes: readonly MarkerChange[],
): Promise<bigint[]> {
  const commits = await level.getMany(changes.map(({ key }) => storedKeyOf(key)));
  const saved = commits.map((commit) => commit && readFingerprint(commit, undefined));
  const values = changes.map(({ key, seen }, at) =>
    saved[at] === seen ? key.fingerprint : (saved[at] ?? key.fingerprint),
  );
  const changed = changes.filter((_, at) => values[at] !== saved[at]);
  if (changed.length > 0)
    await writes.write(changed.flatMap(({ key }) => putsOf({ key, stored: storedKeyOf(key) }, 0n)));
  return values;
}
