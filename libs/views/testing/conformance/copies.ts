import { deepEqual } from 'node:assert/strict';
import type { ConformanceCase } from '@tidemark/kernel/testing';
import { DELETION, type StoredCell, type Views } from '../../port.ts';
import { MemoryViews } from '../memory.ts';
import { EPOCH, type Mutants, STREAM, type ViewsHarness, add, change, remove, version } from './harness.ts';

async function cellsOf(views: Views, epoch: number): Promise<StoredCell[]> {
  const all: StoredCell[] = [];
  let after: string | null = null;
  do {
    const { cells, next } = await views.cells(STREAM, epoch, after);
    all.push(...cells);
    after = next;
  } while (after !== null);
  return all.sort((a, b) => (`${a.field} ${a.member}` < `${b.field} ${b.member}` ? -1 : 1));
}

/** What a move needs of a store. */
export const copyCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title: 'MOV-2: the cells of an epoch include removed members, deletions and what they hide',
    kills: 'listsNoRemovedCells',
    alsoFails: ['ignoresRemoves', 'forgetsEarlyRemoves', 'forgetsShapes', 'removesTheField', 'findsNoKinds'],
    async run({ open }) {
      const views = await open();
      const deletion = change({ ...DELETION, value: 'true', version: version({ lamport: 5n, seq: 5n }) });
      const written = [deletion, change({ version: version({ site: -7n }) }), add('a')];
      await views.apply(STREAM, EPOCH, [...written, remove('b')]);
      const cells = await cellsOf(views, EPOCH);
      deepEqual(
        cells.slice(0, 3),
        written.map(({ rule: _, ...cell }) => cell),
      );
      deepEqual(
        cells.slice(3).map(({ effect, member }) => [effect, member]),
        [['remove', 'b']],
      );
    },
  },
];

class ListsNoRemovedCells extends MemoryViews {
  override async cells(...args: Parameters<Views['cells']>) {
    const { cells, next } = await super.cells(...args);
    return { cells: cells.filter(({ effect }) => effect !== 'remove'), next };
  }
}

export const copyMutants: Mutants = { listsNoRemovedCells: (store) => new ListsNoRemovedCells(store) };
