import { isDeepStrictEqual } from 'node:util';
import type { StoredMark, Views } from '@tidemark/views';
import { BODY } from '../ordered-fold.ts';
import { ANY_KEY, failuresOf } from '../projections/failures.ts';

/** Returns the entries without those whose key the event at `cause` no longer has. */
export type DropVanished = <Entry extends { readonly key: string; readonly cause: bigint }>(
  entries: readonly Entry[],
) => Promise<readonly Entry[]>;

/**
 * A key that was made of a value which `tidemark forget` has replaced is personal data, so no build may inherit it. A
 * key that has failed or emitted always has a row. So if the same code has passed the event, and has stored no row for
 * the key, the event has changed. `through` is the seq through which the build has its states.
 */
export function droppingVanished(
  views: Views,
  stream: string,
  kind: string,
  { shown, build, through }: { readonly shown: StoredMark; readonly build: StoredMark; readonly through: bigint },
): DropVanished {
  return async (entries) => {
    const passed = entries.filter(({ key, cause }) => key !== ANY_KEY && cause <= through);
    if (passed.length === 0 || !isDeepStrictEqual(build.revisions, shown.revisions)) return entries;
    // After an event without keys, no key has all of its events.
    if ((await views.registers(stream, build.epoch, failuresOf(kind), BODY, [ANY_KEY])).size > 0) return entries;
    const keys = [...new Set(passed.map(({ key }) => key))];
    const rows = await views.registers(stream, build.epoch, kind, BODY, keys);
    const vanished = new Set(passed.filter(({ key }) => !rows.has(key)));
    return entries.filter((entry) => !vanished.has(entry));
  };
}
