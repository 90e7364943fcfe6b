import { asFault } from '@tidemark/kernel';
import type { RetentionCheck } from '@tidemark/wire/responses';
import type { LifetimeOptions } from '../options.ts';
import { isOlder, NO_ARCHIVE, obstacle, OLDER, readMarker } from './ownership.ts';
import type { Retention } from './retention.ts';

/**
 * Reports what keeps this relay from using the archive, or else what failed in its last retention run. It reads no
 * segment and writes nothing.
 */
export async function checkRetention(options: LifetimeOptions, retention: Retention | null): Promise<RetentionCheck> {
  const problem = await problemOf(options).catch((thrown: unknown) => asFault(thrown).message);
  // A run that did not own the archive has failed for a reason that is gone now.
  const failures = retention?.status.isOwner ? retention.status.problems : [];
  return {
    archive: options.archive !== null,
    rules: retention?.hasRules ?? false,
    problems: problem === null ? failures : [problem],
  };
}

async function problemOf({ archive, lifetime }: LifetimeOptions): Promise<string | null> {
  const before = await lifetime.log();
  if (before === null) return null;
  if (archive === null) return before.run > 0 ? NO_ARCHIVE : null;
  const marker = await readMarker(archive);
  if (marker === null && before.run === 0) return null;
  return obstacle((await lifetime.log())!, marker) ?? (isOlder(before, marker) ? OLDER : null);
}
