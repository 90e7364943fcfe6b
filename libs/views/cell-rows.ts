// How SQLite and Postgres turn their rows into a page of cells.
import type { CellPage, FieldShape, RowSearch, SeqRange, StoredCell } from './port.ts';

export const CELL_ROWS_MAX = 1000;
export const SEARCH_ROWS_MAX = 2000;
export const CELL_COLUMNS = 'kind, id, field, member, shape, rank, lamport, site, seq, value';

type CellKey = [kind: string, id: string, field: string, member: string];
type Version = [rank: bigint, lamport: bigint, site: bigint, seq: bigint];
export type CellColumns = [...CellKey, shape: FieldShape, ...Version, value: string | null];
export type SeqRow = [seq: bigint, ...CellKey];

/** How the keys of a page compare to `key`. */
export function cellsAfter(after: string | null): { readonly key: CellKey; readonly comparison: '>' | '>=' } {
  return after === null ? { key: ['', '', '', ''], comparison: '>=' } : { key: JSON.parse(after), comparison: '>' };
}

/** Only an empty page is the last. */
export function toCellPage(rows: readonly CellColumns[]): CellPage {
  const last = rows.at(-1);
  return { cells: rows.map(toCell), next: last === undefined ? null : JSON.stringify(last.slice(0, 4)) };
}

export function toRowSearch(rows: readonly SeqRow[], seqs: readonly SeqRange[]): RowSearch {
  if (rows.some(([seq]) => isInRanges(seq, seqs))) return { kind: 'found' };
  const last = rows[SEARCH_ROWS_MAX - 1];
  return last === undefined ? { kind: 'none' } : { kind: 'more', next: JSON.stringify(last.slice(1)) };
}

export function isInRanges(seq: bigint, ranges: readonly SeqRange[]): boolean {
  return ranges.some(({ from, to }) => from <= seq && seq <= to);
}

function toCell([kind, id, field, member, shape, rank, lamport, site, seq, value]: CellColumns): StoredCell {
  const name = { kind, id, field, member, shape };
  if (value !== null) return { ...name, effect: 'register', value, version: { rank, lamport, site, seq } };
  return { ...name, effect: 'remove', seq, ...(lamport > 0n && { added: lamport }) };
}
