import { type JsonObject, writeJson } from '@tidemark/wire';
import type { Call } from '../kit/command.ts';
import { sayAll, sayRaw } from '../kit/terminal.ts';
import { csvCell } from '../reading/csv.ts';
import { Grid } from '../reading/grid.ts';
import { cellsOf, OutputColumns } from '../reading/rows.ts';

/** Prints rows as JSON, CSV or a table. `header` has the names for CSV if there are no rows. */
export function printRows({ json, flags }: Call, objects: readonly JsonObject[], header?: readonly string[]): void {
  if (objects.length === 0) {
    if (header && flags.has('csv')) sayRaw([header.map(csvCell).join()], '\r\n');
    return;
  }
  if (json) return sayAll(objects.map((row) => writeJson(row)));
  const rows = objects.map(cellsOf);
  const { isTTY, columns } = process.stdout;
  if (!flags.has('csv')) return sayAll(new Grid(isTTY ? columns || 80 : Infinity, 'total').linesOf(rows));
  const { names } = new OutputColumns(rows, 'total');
  const lines = [[...names.values()], ...rows.map((row) => [...names.keys()].map((at) => row.get(at) ?? null))];
  // The quotes tell the group of the empty text from the group null.
  const texts = lines.map((cells) => cells.map((cell) => (cell === '' ? '""' : csvCell(cell))).join());
  sayRaw(texts, '\r\n');
}
