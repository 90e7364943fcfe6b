/** The query for the standings of many streams, which SQLite and Postgres share. */
import { FIRST_EPOCH, type ViewState } from './port.ts';
import { type MarkTuple, toMark, toMarkRow } from './rows.ts';

interface Tables {
  readonly marks: string;
  readonly cells: string;
  readonly parked: string;
}

/** The cells of the shown mark, those of the build or nulls, and 1 or 0 for rows of retired epochs. */
export type ViewStateRow = unknown[];

const COLUMNS = ['stream', 'epoch', 'version', 'folded_through', 'floor', 'ahead', 'holes', 'skipped', 'revisions'];

/** `which` goes on after the condition for shown marks. Each look for rows is one step in a primary key. */
export function viewStatesQuery({ marks, cells, parked }: Tables, which: string): string {
  const columnsOf = (role: string) => COLUMNS.map((column) => `${role}.${column}`).join(', ');
  const firstEpoch = (table: string, above: string) =>
    `(SELECT epoch FROM ${table} WHERE stream = shown.stream AND epoch > ${above} ORDER BY epoch LIMIT 1)`;
  const hasRetired = (table: string) => `
    ${firstEpoch(table, '0')} < shown.epoch
    OR ${firstEpoch(table, 'shown.epoch')} < coalesce(build.epoch, ${Number.MAX_SAFE_INTEGER})`;
  return `
    SELECT ${columnsOf('shown')}, ${columnsOf('build')},
      CASE WHEN shown.epoch = ${FIRST_EPOCH} THEN 0 WHEN ${hasRetired(cells)} OR ${hasRetired(parked)} THEN 1 ELSE 0 END
    FROM (SELECT * FROM ${marks} WHERE role = 'shown' ${which}) AS shown
    LEFT JOIN ${marks} AS build ON build.stream = shown.stream AND build.role = 'build'
    ORDER BY shown.stream`;
}

export function toViewState(row: ViewStateRow): ViewState {
  const markAt = (first: number) => toMark(toMarkRow(row.slice(first, first + COLUMNS.length) as MarkTuple));
  return {
    stream: row[0] as string,
    mark: markAt(0),
    build: row[COLUMNS.length] === null ? null : markAt(COLUMNS.length),
    mayHaveRetiredRows: Number(row.at(-1)) === 1,
  };
}
