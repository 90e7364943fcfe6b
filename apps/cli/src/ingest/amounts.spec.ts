import { aTotal, field } from '@tidemark/fold/testing';
import { Total } from '@tidemark/fold/total';
import type { DecimalNotation } from '../input/csv/cells.ts';
import { Amounts } from './amounts.ts';

const like = expect.stringMatching;

/** Returns each amount as it is posted. An error begins with what it refuses. */
function read(values: string[], decimal?: DecimalNotation, { where = '{}', id = 'id' } = {}): string[] {
  const total = new Total(aTotal('usage', { sum: ['/a/cost'], where }));
  const amounts = new Amounts([total], [field(id)], new Map(), decimal);
  return values.map((cost) => {
    const entry = amounts.rewrite({ line: 1, text: JSON.stringify({ kind: 'call', a: { cost } }) });
    return 'text' in entry ? JSON.parse(entry.text).a.cost : `${entry.concernsFile ? 'file' : 'row'}: ${entry.error}`;
  });
}

test.each<[string, DecimalNotation, string]>([
  ['$1.50', 'plain', '1.50'],
  ['-$0.25', 'plain', '-0.25'],
  ['$-0.25', 'plain', '-0.25'],
  ['($1,250.00)', 'point', '-1250.00'],
  [' $ (3.10)', 'plain', '-3.10'],
  ['−2.5', 'plain', '-2.5'],
  [' $-   ', 'plain', '0'],
  ['USD 4', 'plain', '4'],
  ['R$ 1.234,5', 'comma', '1234.5'],
  ['1\u202f250,50\u00a0€', 'comma', '1250.50'],
  ['1,50-', 'comma', '-1.50'],
  ['1.250', 'comma', '1250'],
  ['1,250', 'point', '1250'],
  ['1.0E7', 'plain', '10000000'],
  ['5.6E-5', 'unsure', '0.000056'],
  ['$90071992547409931.01', 'plain', '90071992547409931.01'],
])('%j with the mark %s is %s', (value, decimal, plain) => {
  expect(read([value], decimal)).toEqual([plain]);
});

test.each<DecimalNotation>(['plain', 'unsure', 'point', 'comma'])(
  'with the mark %s, readable texts and words stay',
  (mark) => {
    const values = ['+5', '.5', '007', '1.50', 'Included', ''];
    expect(read(values, mark)).toEqual(values);
  },
);

test.each<[string[], DecimalNotation, RegExp]>([
  [['1,50'], 'plain', /^file: .*give --decimal comma$/],
  [['$2,440.80'], 'plain', /^file: .*which has an unknown notation: give --decimal point$/],
  [['1,50'], 'point', /^file: .*give --decimal comma$/],
  [['1,250'], 'plain', /^file: .*may mean 1250: if so, give --decimal point, and otherwise --decimal comma$/],
  [['1.250'], 'unsure', /^file: .*may mean 1250: if so, give --decimal comma, /],
  [['€1.250'], 'plain', /^file: .*may mean 1250/],
  [['1,250', '3.50'], 'comma', /^file: .*both 3.50 and 1,250: give --decimal point/],
  [['3.50', '1.250'], 'comma', /^file: .*both 3.50 and 1.250/],
  [['$1', '2', '3 €'], 'plain', /^file: .*is in €, while earlier amounts are in \$/],
])('the last of %j with the mark %s refuses the file', (values, decimal, error) => {
  expect(read(values, decimal).at(-1)).toMatch(error);
});

test.each(['12 GB', '50¢', '5%', '$1.5k', '2 k€', '1€50', '(-1)', '<0.01', '1e9999'])('%j refuses its row', (value) => {
  expect(read([value])).toEqual([like(/^row: .*correct it$/)]);
});

test('only the rows that a total counts are read, whatever it demands of the amount itself', () => {
  expect(read(['$1', '12 GB'], 'plain', { where: '{"kind":"disk"}' })).toEqual(['$1', '12 GB']);
  expect(read(['$1'], 'plain', { where: '{"kind":"call","/a/cost":{"gt":0}}' })).toEqual(['1']);
});

test('an amount in the id is never rewritten', () => {
  expect(read(['1.50', '$1'], 'plain', { id: '/a/cost' })).toEqual(['1.50', like(/^row: .*part of the id/)]);
});
