import { Fault } from '@tidemark/kernel';
import { type Op, OP_FIELDS, type OpFieldKind } from '@tidemark/wire';
import { isObjectText, type SequencedOp } from './port.ts';

interface OpColumn {
  readonly name: string;
  readonly kind: OpFieldKind;
}

/** The columns of stream_ops in both SQL stores, after stream_id and seq. */
export const OP_COLUMNS: readonly OpColumn[] = [...OP_FIELDS, { name: 'extra', kind: 'text' }];
export const OP_COLUMN_NAMES = OP_COLUMNS.map(({ name }) => name).join(', ');

/** An SQL expression: the bytes of all text in a row. */
export const TEXT_BYTES = OP_COLUMNS.filter(({ kind }) => kind.startsWith('text'))
  .map(({ name }) => `coalesce(octet_length(${name}), 0)`)
  .join(' + ');

const KINDS = OP_COLUMNS.map(({ kind }) => kind);

export type ColumnValue = bigint | number | string | null;

/** A row of seq and OP_COLUMNS. The types are those of the schema, which SQLite does not enforce. */
export type OpRow = [seq: bigint, ...cells: ColumnValue[]];

/**
 * The cells of the ops in the order of OP_COLUMNS, one op after the other. Written out, as {@link toSequencedOp} is: a
 * loop over the fields is much slower.
 */
export function cellsOf(ops: readonly Op[]): ColumnValue[] {
  const cells: ColumnValue[] = [];
  for (const op of ops) {
    cells.push(op.envelopeVersion, op.opId, op.lamport, op.site, op.domain, op.targetKind, op.targetId, op.field);
    cells.push(op.opType, op.value, op.author, op.wallClock, op.extra);
  }
  return cells;
}

/** Throws `corrupt`, naming the stream, seq and column, if a cell does not hold what an op has there. */
export function toSequencedOp(stream: string, row: OpRow): SequencedOp {
  for (let at = 0; at < KINDS.length; at++)
    if (!isOfKind(row[at + 1], KINDS[at] as OpFieldKind))
      throw corrupt(stream, row, `${OP_COLUMNS[at]?.name} is of the wrong type`);
  if (!isObjectText(row[13] as string)) throw corrupt(stream, row, 'extra is not a JSON object');
  return {
    seq: row[0],
    op: {
      envelopeVersion: Number(row[1]),
      opId: row[2] as string,
      lamport: row[3] as bigint,
      site: row[4] as bigint,
      domain: row[5] as string,
      targetKind: row[6] as string,
      targetId: row[7] as string,
      field: row[8] as string,
      opType: row[9] as string,
      value: row[10] as string | null,
      author: row[11] as string,
      wallClock: row[12] as string,
      extra: row[13] as string,
    },
  };
}

/** SQLite's integers are bigints; those of 32 bits from Postgres are numbers. */
function isOfKind(cell: unknown, kind: OpFieldKind): boolean {
  if (typeof cell === 'string') return kind === 'text' || kind === 'text or null';
  if (typeof cell === 'bigint') return kind === 'integer' || kind === 'version';
  return cell === null ? kind === 'text or null' : kind === 'version' && Number.isInteger(cell);
}

function corrupt(stream: string, [seq]: OpRow, what: string): Fault {
  return new Fault('corrupt', `stream ${JSON.stringify(stream)}, seq ${seq}: the stored ${what}`);
}

/** UTF-16 units of all text in the cells. */
export function textUnits(cells: readonly ColumnValue[]): number {
  let units = 0;
  for (const cell of cells) if (typeof cell === 'string') units += cell.length;
  return units;
}
