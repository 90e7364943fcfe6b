import type { OpStore } from '@tidemark/op-store';
import type { StoredMark } from '@tidemark/views';

/**
 * Returns the seq after which a rebuild of the epoch begins: 0, or the seq through which log and view were both erased.
 * Returns null if the epoch cannot be rebuilt, because it has documents of ops that were removed from the log.
 */
export async function rebuildStart(
  opStore: Pick<OpStore, 'floor'>,
  stream: string,
  mark: StoredMark | null,
): Promise<bigint | null> {
  const floor = await opStore.floor(stream);
  return floor <= erasedThrough(mark) ? floor : null;
}

/** The epoch has nothing of the ops up to this seq. */
export const erasedThrough = (mark: StoredMark | null): bigint => mark?.notes?.erasedThrough ?? 0n;
