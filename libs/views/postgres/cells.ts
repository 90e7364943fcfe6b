import type { PostgresConnection } from '@tidemark/driver/postgres';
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
import { rulesOut } from './seq-bounds.ts';

const ORDER = 'ORDER BY kind, id, field, member';

export async function readCells(
  connection: PostgresConnection,
  stream: string,
  epoch: number,
  after: string | null,
): Promise<CellPage> {
  const { key, comparison } = cellsAfter(after);
  const text = `
    SELECT ${CELL_COLUMNS} FROM (
      SELECT *, sum(octet_length(value)) OVER (${ORDER} ROWS UNBOUNDED PRECEDING EXCLUDE CURRENT ROW) AS bytes_before
      FROM (
        SELECT ${CELL_COLUMNS} FROM view_cells
        WHERE stream = $1 AND epoch = $2 AND (kind, id, field, member) ${comparison} ($3, $4, $5, $6)
        ${ORDER} LIMIT ${CELL_ROWS_MAX}) AS page) AS measured
    WHERE coalesce(bytes_before, 0) < ${DOCUMENTS_PAGE_BYTES_MAX} ${ORDER}`;
  return toCellPage(await connection.read<CellColumns>({ text, values: [stream, epoch, ...key] }));
}

export async function searchRows(
  connection: PostgresConnection,
  stream: string,
  epoch: number,
  seqs: readonly SeqRange[],
  after: string | null,
): Promise<RowSearch> {
  if (after === null && (await rulesOut(connection, stream, epoch, seqs))) return { kind: 'none' };
  const { key, comparison } = cellsAfter(after);
  const text = `
    SELECT seq, kind, id, field, member FROM view_cells
    WHERE stream = $1 AND epoch = $2 AND (kind, id, field, member) ${comparison} ($3, $4, $5, $6)
    ${ORDER} LIMIT ${SEARCH_ROWS_MAX}`;
  return toRowSearch(await connection.read<SeqRow>({ text, values: [stream, epoch, ...key] }), seqs);
}
