import { type JsonObject, JsonNumber, readJson } from '@tidemark/wire';
import { csvCell } from './csv.ts';
import { Grid } from './grid.ts';
import { OutputColumns, rowOf } from './rows.ts';

function row(id: string, body: string, field = 'body') {
  const fields = readJson(`{"${field}":${body}}`) as JsonObject;
  return rowOf({ id, fields, whole: fields });
}

test('a grid has a column for each member, nested ones too, with numbers to the digit and on the right', () => {
  const rows = [
    row('a', '{"who":"東京","sum":{"fare":901.10},"2024":[1.0],"none":null}'),
    row('b', '{"who":"Bo","sum":{"fare":9007199254740993},"none":{}}'),
  ];
  expect(new Grid(80).linesOf(rows)).toEqual([
    'id  who           sum.fare  2024   none',
    'a   東京            901.10  [1.0]  null',
    'b   Bo    9007199254740993         {}',
  ]);
});

test('a member that comes in a later batch gets a new header, and nothing else does', () => {
  const grid = new Grid(80);
  const batches = [row('a', '{"x":1}'), row('b', '{"x":2}'), row('c', '{"y":"z"}')].map((one) => grid.linesOf([one]));
  expect(batches).toEqual([['id  x', 'a   1'], ['b   2'], ['', 'id  x  y', 'c      z']]);
});

test('records that are wider than the terminal become blocks', () => {
  const rows = [row('a', '{"street":"Long Lane 12","at":{"city":"Rome"}}'), row('b', '{"n":1}')];
  expect(new Grid(20).linesOf(rows)).toEqual([
    'id       a',
    'street   Long Lane 12',
    'at.city  Rome',
    '',
    'id  b',
    'n   1',
    '',
  ]);
});

test('control characters are escapes, a long text is shortened, and a long number is not', () => {
  const digits = '1'.repeat(60);
  const lines = new Grid(Infinity).linesOf([
    row('\x1b', `{"a\\n":"\\u202e\\r","t":"${'x'.repeat(60)}","n":${digits}}`),
  ]);
  expect(lines.map((line) => line.split(/ +/))).toEqual([
    ['id', 'a\\u000a', 't', 'n'],
    ['\\u001b', '\\u202e\\u000d', `${'x'.repeat(45)}...`, digits],
  ]);
});

test('no two members share a column, whatever their names are', () => {
  const { names } = new OutputColumns([
    row('a', '{"id":1,"a.b":2,"a":{"b":3},"/id":4,"":5}'),
    row('b', '7'),
    row('c', '1', 'f'),
  ]);
  expect([...names.values()]).toEqual(['id', '/id', 'a.b', '/a/b', '/~1id', '/', 'body', 'f']);
});

test.each([
  ['=1+1', "'=1+1"],
  ['+49 30', "'+49 30"],
  ['-5', "'-5"],
  ['@SUM(A1)', "'@SUM(A1)"],
  ['  =1', "'  =1"],
  ['＝1', "'＝1"],
  ['\tx', `"'\tx"`],
  ['\rx', `"'\rx"`],
  ['a;=1', '"a;=1"'],
  ['say "hi",\nBo', '"say ""hi"",\nBo"'],
  ['a-b', 'a-b'],
  [new JsonNumber('-5.10'), '-5.10'],
  [['=', null], '"[""="",null]"'],
  [null, ''],
  [false, 'false'],
])('the CSV cell of %j is %j', (value, cell) => {
  expect(csvCell(value)).toBe(cell);
});
