import type { Handle } from '@tidemark/driver/sqlite';
import {
  CELL_COLUMNS,
  CELL_ROWS_MAX,
  type CellColumns,
  SEARCH_ROWS_MAX,
  type SeqRow,
  cellsAfter,
  toCellPage,
  toRowSearch,
} from '../cell-rows.ts';
import { type CellPage, DOCUMENTS_PAGE_BYTES_MAX, type RowSearch, type SeqRange } from '../port.ts';

export function readCells(handle: Handle, stream: string, epoch: number, after: string | null): CellPage {
  const { key, comparison } = cellsAfter(after);
  const select = handle.prepare<unknown[], CellColumns>(`
    SELECT ${CELL_COLUMNS} FROM cells
    WHERE stream = ? AND epoch = ? AND (kind, id, field, member) ${comparison} (?, ?, ?, ?)
    ORDER BY kind, id, field, member LIMIT ${CELL_ROWS_MAX}`);
  const rows: CellColumns[] = [];
  let bytes = 0;
  for (const row of select
    .raw()
    .safeIntegers()
    .iterate(stream, epoch, ...key)) {
    rows.push(row);
    bytes += row[9]?.length ?? 0;
    if (bytes >= DOCUMENTS_PAGE_BYTES_MAX) break;
  }
  return toCellPage(rows);
}

export function searchRows(
  handle: Handle,
  stream: string,
  epoch: number,
  seqs: readonly SeqRange[],
  after: string | null,
): RowSearch {
  const { key, comparison } = cellsAfter(after);
  const select = handle.prepare<unknown[], SeqRow>(`
    SELECT seq, kind, id, field, member FROM cells
    WHERE stream = ? AND epoch = ? AND (kind, id, field, member) ${comparison} (?, ?, ?, ?)
    ORDER BY kind, id, field, member LIMIT ${SEARCH_ROWS_MAX}`);
  const rows = select
    .raw()
    .safeIntegers()
    .all(stream, epoch, ...key);
  return toRowSearch(rows, seqs);
}
