import { asFault } from '@tidemark/kernel';
import type { StoredMark, Views } from '@tidemark/views';
import type { ProjectionState, ProjectionStates } from '@tidemark/wire/responses';
import { failuresOf, mayHaveFailed } from '../projections/failures.ts';
import { type Projections, projectedKinds } from '../projections/projections.ts';
import type { TotalsNotices } from './notices.ts';

interface ProjectionStatesOptions {
  readonly views: Views;
  readonly totals: TotalsNotices;
  readonly projections: Projections | undefined;
}

/** Lists the projections of the worker's module and of the shown epoch, with what a read would get. It never waits. */
export async function readProjectionStates(
  options: ProjectionStatesOptions,
  stream: string,
): Promise<ProjectionStates> {
  const { views, totals, projections } = options;
  const mark = await views.mark(stream);
  const ours = projections?.of(totals.partitions.tableOf(stream));
  const named = new Set([...(ours?.keys() ?? []), ...(mark ? projectedKinds(mark.revisions) : [])]);
  const kinds = [...named].filter((kind) => totals.kinds.isProjected(stream, kind, mark));
  const describe = async (kind: string): Promise<ProjectionState> => {
    const from = ours?.get(kind)?.from;
    const state = await readState(totals, stream, kind, mark);
    return { kind, ...(from && { from }), ...state, failed: await hasFailed(views, stream, kind, mark) };
  };
  return {
    projections: await Promise.all(kinds.map(describe)),
    can_rebuild: kinds.length === 0 || (await totals.kinds.canRebuild(stream, mark)),
  };
}

async function readState(
  totals: TotalsNotices,
  stream: string,
  kind: string,
  mark: StoredMark | null,
): Promise<Pick<ProjectionState, 'state' | 'reason'>> {
  try {
    if (await totals.isAwaited(stream, kind, mark)) return { state: 'awaited' };
  } catch (error) {
    const { code, message: reason } = asFault(error);
    if (code === 'conflict') return { state: 'refused', reason };
    throw error;
  }
  const reason = mark && totals.kinds.describeOutdated(stream, kind, mark);
  return reason === null ? { state: 'current' } : { state: 'outdated', reason };
}

async function hasFailed(views: Views, stream: string, kind: string, mark: StoredMark | null): Promise<boolean> {
  if (!mayHaveFailed(mark?.notes, kind)) return false;
  const { documents } = await views.documents(stream, failuresOf(kind), null, 1);
  return documents.length > 0;
}
