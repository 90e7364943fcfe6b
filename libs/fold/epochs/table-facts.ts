import type { OpStore } from '@tidemark/op-store';
import type { FoldRules } from '@tidemark/tables';
import type { ViewState, Views } from '@tidemark/views';
import { isRebuildable } from './epoch-step.ts';
import { type RebuildObstacle, type StreamEpochFacts, findObstacle } from './table-step.ts';

interface Stores {
  readonly opStore: Pick<OpStore, 'floor'>;
  readonly views: Pick<Views, 'marksOf'>;
}

/** Reads the marks of the streams in one call, and then their floors. It leaves out streams without a shown epoch. */
export async function readStreamFacts(
  { opStore, views }: Stores,
  streams: readonly string[],
): Promise<StreamEpochFacts[]> {
  const states = await views.marksOf(streams);
  return Promise.all(
    states.map(async ({ stream, mark, build }) => ({ stream, shown: mark, build, floor: await opStore.floor(stream) })),
  );
}

/** Calls `findObstacle`. It reads the floor only if that matters, so a stream that is up to date needs no log. */
export async function readObstacle(
  opStore: Stores['opStore'],
  file: FoldRules,
  { stream, mark, build }: ViewState,
): Promise<RebuildObstacle | null> {
  const epochs = { shown: mark, build };
  if (findObstacle(file, epochs, 'ops_deleted') === null) return null;
  const floor = await opStore.floor(stream);
  return findObstacle(file, epochs, isRebuildable(mark, floor) ? 'complete' : 'ops_deleted');
}
