import { asFault, type Sleeper } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';

type Store = Pick<OpStore, 'overwriteRemoved'>;

/** Other services use the files only for moments. A backup uses them for longer than a request should wait. */
const ATTEMPTS_MAX = 40;
const PAUSE_MS = 50;

/**
 * Wraps the log so that its `overwriteRemoved` covers all these stores, and waits up to two seconds for each (ERA-4).
 * That call never rejects, because the erasure before it has succeeded.
 */
export function overwritingAll(log: OpStore, stores: readonly (Store | null)[], sleeper: Sleeper): OpStore {
  const overwrite = async (store: Store | null, erased?: string): Promise<string | null> => {
    for (let attempts = 1; ; attempts++) {
      const obstacle = await store?.overwriteRemoved?.(erased).catch((thrown: unknown) => asFault(thrown).message);
      if (!obstacle || attempts === ATTEMPTS_MAX) return obstacle ?? null;
      await sleeper.sleep(PAUSE_MS);
    }
  };
  return {
    ...log,
    async overwriteRemoved(erased) {
      const obstacles = await Promise.all(stores.map((store) => overwrite(store, erased)));
      return obstacles.filter((obstacle) => obstacle !== null).join('; ') || null;
    },
  };
}
