import type { Op } from '@tidemark/wire';
import { type ColumnValue, cellsOf, OP_COLUMNS, type OpRow, toSequencedOp } from './op-columns.ts';
import { anOp } from './testing/index.ts';

/** Every field has a value of its own. */
const OP: Op = {
  ...anOp(),
  envelopeVersion: 2,
  lamport: 3n,
  site: 4n,
  domain: 'd',
  targetKind: 'k',
  targetId: 't',
  field: 'f',
  opType: 'o',
  value: 'v',
  author: 'a',
  wallClock: 'w',
  extra: '{"x":1}',
};

const rowOf = (op: Op): OpRow => [7n, ...cellsOf([op])];

test('RLY-2: an op comes back from its row as it was, with null and empty values apart', () => {
  for (const op of [OP, { ...OP, value: null }, { ...OP, value: '' }])
    expect(toSequencedOp('s', rowOf(op))).toEqual({ seq: 7n, op });
});

test('RLY-2: each cell is in the column of its field', () => {
  const named = OP_COLUMNS.map(({ name }, at) => [name.replace(/_(.)/g, (_, next) => next.toUpperCase()), at] as const);
  const cells = cellsOf([OP]);
  expect(Object.fromEntries(named.map(([key, at]) => [key, cells[at]]))).toEqual(OP);
});

test.each<[string, ColumnValue]>([
  ['envelope_version', 1.5],
  ['lamport', 3],
  ['site', '4'],
  ['value', 5n],
  ['author', null],
])('RLY-1: a stored %s that is %p is corrupt', (name, cell) => {
  const row = rowOf(OP);
  row[1 + OP_COLUMNS.findIndex((column) => column.name === name)] = cell;
  const message = `stream "s", seq 7: the stored ${name} is of the wrong type`;
  expect(() => toSequencedOp('s', row)).toThrow(expect.objectContaining({ code: 'corrupt', message }));
});
