import { aTotal } from '@tidemark/fold/testing';
import { Total } from '@tidemark/fold/total';
import { SumRow } from './sum-row.ts';

/** Each word of `rows` is a row, as `kwh` or `kwh,cost`. */
function findLine(rows: string, where = '{}'): number | null {
  const sumRow = new SumRow([new Total(aTotal('usage', { sum: ['kwh', 'cost'], where }))]);
  for (const [at, row] of rows.split(' ').entries()) {
    const [kwh, cost] = row.split(',');
    sumRow.add({ line: at + 1, text: JSON.stringify({ kwh, cost }) });
  }
  return sumRow.findWarning()?.line ?? null;
}

test.each([
  ['0.1 0.2 0.1 0.2 0.1 0.700', 6],
  ['1 2 Included 3 4 -5 5', 7],
  ['1,2 1, 1,0 1,0 1,1 5,3', 6],
  ['9007199254740993 1 1 1 1 9007199254740997', 6],
  ['9007199254740993 1 1 1 1 9007199254740996', null],
  ['1,2 1, 1,0 1,0 1,1 5,4', null],
  ['1 1 1 1 1 5 1', null],
  ['1 1 0 1 1 4', null],
  ['1 1 2', null],
  ['0 0 0 0 0 0 0', null],
  ['1 1 1 1 -4 0', null],
])('the row of sums among %s is %s', (rows, line) => {
  expect(findLine(rows)).toBe(line);
});

test('a row of sums that every total leaves out gets no warning', () => {
  expect(findLine('1 1 1 1 1 5', '{"kwh":"1"}')).toBeNull();
});
