import { columnsOf, parseColumns } from './columns.ts';
import { previewColumns } from './preview.ts';

test.each<[type: string, values: string[], requested: string | undefined, suggestion: string | undefined]>([
  ['string', ['"2026-03-16T23:30:00Z"', 'null', '""'], undefined, "'a b:time'"],
  ['string', ['"2026-03-16"', '"2026-03-16 10:00"', '"NULL"'], 'x:double', "'a b:time,x:double'"],
  ['string', ['"2026-03-16"', '"soon"'], undefined, undefined],
  ['string', ['"2026-03-16"'], 'a b:text', undefined],
  ['string', ['"1773705600"'], undefined, undefined],
  ['number', ['300', '-40', 'null', 'not JSON'], undefined, "'a b:integer'"],
  ['number', ['300', '2.00'], undefined, undefined],
  ['number', ['9223372036854775808'], undefined, undefined],
  ['number', [], undefined, undefined],
])('a %s with the values %j and --columns %s gets the suggestion %s', (type, values, requested, suggestion) => {
  const columns = columnsOf({ schema: { properties: { 'a b': { type } } } }, parseColumns(requested));
  const lines = previewColumns(
    columns,
    values.map((value) => `{"a b":${value}}`),
  );
  expect(lines[1]).toMatch(/^ {2}a b +(text|decimal)/);
  expect(lines.at(-1)?.split('--columns ')[1]).toBe(suggestion);
});
