import { writeJson } from '@tidemark/wire';
import type { Call } from '../kit/command.ts';
import { sayAll, shortened } from '../kit/terminal.ts';
import { Grid } from './grid.ts';
import { type Document, type Source, totalOf } from './pages.ts';
import { rowOf } from './rows.ts';

/**
 * Whether output is laid out for people. A pipe keeps the lines that programs may parse, unless it asks for columns.
 */
export const wantsColumns = ({ flags, json }: Call): boolean =>
  !json && (flags.has('columns') || process.stdout.isTTY === true);

/**
 * Prints batches of documents as JSON, in columns, or as an id with its fields. Totals and changes have no such lines.
 */
export function printerOf(call: Call, source: Source): (documents: readonly Document[]) => void {
  const { isTTY, columns } = process.stdout;
  const grid = new Grid(isTTY && !call.flags.has('columns') ? columns || 80 : Infinity);
  // Null means that the first document decides.
  let hasColumns: boolean | null = wantsColumns(call) || call.flags.has('follow') || null;
  return (documents) => {
    const [first] = documents;
    if (first === undefined) return;
    hasColumns ??= totalOf(source, first) !== null;
    if (call.json) sayAll(documents.map(({ whole }) => writeJson(whole)));
    else if (hasColumns) sayAll(grid.linesOf(documents.map(rowOf)));
    else sayAll(documents.map(({ id, fields }) => `${id}  ${shortened(writeJson(fields))}`));
  };
}
