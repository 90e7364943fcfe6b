import type { OpStore } from '@tidemark/op-store';
import type { StoredMark } from '@tidemark/views';
import { erasedThrough } from './epoch-step.ts';
import type { FoldTimelines } from './restores.ts';

export interface ErasureOptions {
  readonly opStore: Pick<OpStore, 'floor'>;
  readonly timelines?: FoldTimelines | undefined;
}

export interface MissedErasure {
  readonly through: bigint;
  /** A restore has repeated it, and the log has all later ops, so a worker repeats it in the views. */
  readonly isDue: boolean;
}

/** Returns the last erasure of the log if the epoch begins before its end. Most calls read only the floor. */
export async function missedErasure(
  { opStore, timelines }: ErasureOptions,
  stream: string,
  mark: StoredMark | null,
): Promise<MissedErasure | null> {
  if (timelines?.erasure === undefined) return null;
  const floor = await opStore.floor(stream);
  if (floor <= erasedThrough(mark)) return null;
  const { erasedThrough: through, erasedAgainThrough } = await timelines.erasure(stream);
  if (through <= erasedThrough(mark)) return null;
  return { through, isDue: erasedAgainThrough === through && floor === through };
}
