import { writeJson } from '@tidemark/wire';
import type { Call } from '../kit/command.ts';
import { Problem, sayAll } from '../kit/terminal.ts';
import { Grid } from './grid.ts';
import { type ListedDocument, recordOf, type DocumentSource, totalOf } from './pages.ts';
import { shownRowOf } from './rows.ts';

/**
 * Whether output is laid out for people. A pipe keeps the lines that programs may parse, unless it asks for columns.
 */
export const wantsColumns = ({ flags, json }: Call): boolean =>
  !json && (flags.has('columns') || process.stdout.isTTY === true);

/**
 * Prints batches of documents as JSON, in columns, or as an id with its fields. Totals and changes have no such lines.
 */
export function printerOf(call: Call, source: DocumentSource): (documents: readonly ListedDocument[]) => void {
  const { isTTY, columns } = process.stdout;
  const widthMax = isTTY && !call.flags.has('columns') ? columns || 80 : Infinity;
  let grid: Grid | undefined;
  // Null means that the first document decides.
  let hasColumns: boolean | null = wantsColumns(call) || call.flags.has('follow') || null;
  return (documents) => {
    const [first] = documents;
    if (first === undefined) return;
    const isTotal = totalOf(source, first) !== null;
    hasColumns ??= isTotal;
    // Programs may rely on the column names in a pipe.
    grid ??= new Grid(widthMax, isTotal && isTTY ? 'total' : 'documents');
    if (call.flags.has('records')) sayAll(documents.map(recordText));
    else if (call.json) sayAll(documents.map(({ whole }) => writeJson(whole)));
    else if (hasColumns) sayAll(grid.linesOf(documents.map((document) => shownRowOf(source, document))));
    else sayAll(documents.map(({ id, fields }) => `${id}  ${writeJson(fields)}`));
  };
}

function recordText(document: ListedDocument): string {
  const record = recordOf(document);
  if (record !== undefined) return writeJson(record);
  throw new Problem(`--records: the document ${document.id} is not a record, and the output ends early; use --json`);
}
