import { asFault } from '@tidemark/kernel';
import type { LifetimeOptions } from '../options.ts';
import { isOlder, obstacle, OLDER, readMarker } from '../retention/ownership.ts';

/**
 * Returns what is wrong between a log and its archive, such as a restore without `recover` (LIF-17), or null if nothing
 * is. A backup that no relay has run on is merely behind, which is not a problem. It writes nothing, and throws if it
 * cannot check. Pass `mayBeCopy` if the log is meant to leave the archive to its original.
 */
export async function archiveProblem(
  { archive, lifetime }: LifetimeOptions,
  mayBeCopy = false,
): Promise<string | null> {
  const before = await lifetime.log();
  if (archive === null || before === null) return null;
  try {
    const [marker, log] = [await readMarker(archive), (await lifetime.log())!];
    if (marker === null && log.run === 0) return null;
    if (mayBeCopy && marker?.id === log.id) return null;
    return obstacle({ ...log, run: Infinity }, marker) ?? (isOlder(before, marker) ? OLDER : null);
  } catch (thrown) {
    if (asFault(thrown).code !== 'corrupt') throw thrown;
    return asFault(thrown).message;
  }
}
