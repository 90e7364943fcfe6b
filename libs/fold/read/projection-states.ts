import { asFault } from '@tidemark/kernel';
import type { Views } from '@tidemark/views';
import { emittedTable } from '@tidemark/wire';
import type { ProjectionState, ProjectionStates } from '@tidemark/wire/responses';
import { failuresOf, mayHaveFailed } from '../projections/failures.ts';
import { type Projections, projectedKinds } from '../projections/projections.ts';
import type { ReadGate } from './gate.ts';
import type { TableMarks } from './table-marks.ts';

interface ProjectionStatesOptions {
  readonly views: Views;
  readonly gate: ReadGate;
  readonly projections: Projections | null;
}

/** Lists the projections of the worker's module and of the shown epoch, with what a read would get. It never waits. */
export async function readProjectionStates(
  options: ProjectionStatesOptions,
  stream: string,
): Promise<ProjectionStates> {
  const { views, gate, projections } = options;
  const table = await gate.shared.readTable(stream);
  const ours = projections?.of(gate.partitions.tableOf(stream));
  const named = new Set([
    ...(ours?.keys() ?? []),
    ...table.marks.flatMap(({ mark }) => projectedKinds(mark.revisions)),
  ]);
  const kinds = [...named].filter((kind) => gate.isProjected(table, kind));
  const describe = async (kind: string): Promise<ProjectionState> => {
    const { from, emit } = ours?.get(kind) ?? {};
    const links = { ...(from && { from }), ...(emit && { emits_to: emittedTable(kind) }) };
    const state = await readState(gate, table, kind);
    return { kind, ...links, ...state, failed: await hasFailed(views, table, kind) };
  };
  return {
    projections: await Promise.all(kinds.map(describe)),
    can_rebuild: kinds.length === 0 || (await gate.kinds.canRebuildAll(table.marks)),
  };
}

async function readState(
  gate: ReadGate,
  table: TableMarks,
  kind: string,
): Promise<Pick<ProjectionState, 'state' | 'reason'>> {
  try {
    if (await gate.isTableAwaited(table, kind)) return { state: 'awaited' };
  } catch (error) {
    const { code, message: reason } = asFault(error);
    if (code === 'conflict') return { state: 'refused', reason };
    throw error;
  }
  const [reason] = table.marks.flatMap(({ stream, mark }) => gate.kinds.describeOutdated(stream, kind, mark) ?? []);
  return reason === undefined ? { state: 'current' } : { state: 'outdated', reason };
}

async function hasFailed(views: Views, { marks }: TableMarks, kind: string): Promise<boolean> {
  const suspects = marks.filter(({ mark }) => mayHaveFailed(mark.notes, kind));
  const pages = await Promise.all(suspects.map(({ stream }) => views.documents(stream, failuresOf(kind), null, 1)));
  return pages.some(({ documents }) => documents.length > 0);
}
