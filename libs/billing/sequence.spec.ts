import { completeQuery, findPosition } from './sequence.ts';

const monthly = (month: number, more = {}) => ({
  tenant: '0',
  table: 'calls',
  total: 'usage',
  by: 'customer',
  where: '{"a":1,"b":["x","y"]}',
  from: `2026-0${month}-01`,
  to: `2026-0${month + 1}-01`,
  ...more,
});
const headers = [1, 2].map((number) => ({ number, query: monthly(number) }));
const refused = (why: RegExp, month: number) => ({
  kind: 'refused',
  why: expect.stringMatching(why),
  due: monthly(month),
});

test.each([
  ['the next month', monthly(3), false, { kind: 'next' }],
  ['the next month with another total and filter', monthly(3, { total: 't', where: '{}' }), false, { kind: 'next' }],
  ['the first again', monthly(1), true, { kind: 'saved', number: 1 }],
  ['a respelled filter', monthly(2, { where: '{"b":["y","x"], "a":"1"}' }), false, { kind: 'saved', number: 2 }],
  ['a saved month with another filter', monthly(2, { where: undefined }), false, refused(/--where/, 2)],
  ['a saved month with another total', monthly(1, { total: 't' }), false, refused(/another total/, 1)],
  ['--first for a later month', monthly(3), true, refused(/leave out --first/, 3)],
  ['a gap', monthly(4), false, refused(/gap. If you have charged .* only the difference/, 3)],
  ['an overlap', monthly(2, { to: '2026-04-01' }), false, refused(/too early/, 3)],
  ['an instant after a date', monthly(3, { from: '2026-03-01T00:00Z' }), false, refused(/only one zone/, 3)],
  ['another tenant', monthly(3, { tenant: '1' }), false, refused(/tenant 0/, 3)],
  ['another table', monthly(2, { table: 't' }), false, refused(/table calls/, 2)],
  ['no --by', monthly(3, { by: undefined }), false, refused(/--by customer/, 3)],
  ['a new --distinct', monthly(3, { distinct: 'user' }), false, refused(/no --distinct/, 3)],
])('INV-2: %s', (_what, query, isFirst, position) => {
  expect(findPosition(headers, query, isFirst)).toEqual(position);
});

test('INV-2: an empty folder needs --first', () => {
  expect(findPosition([], monthly(1), false)).toEqual({ ...refused(/no invoice/, 1), isFirst: true });
  expect(findPosition([], monthly(1), true)).toEqual({ kind: 'next' });
});

test('INV-2: other rows need a new folder that begins with the open periods', () => {
  const closed = headers.map((header) => ({ ...header, close_before: '2026-02-01' }));
  const query = monthly(3, { by: 'customer,plan' });
  expect(findPosition(headers, query, false)).toEqual(refused(/--first --from 2026-01-01 --to 2026-02-01,/, 3));
  expect(findPosition(closed, query, false)).toEqual(refused(/--first --from 2026-02-01 --to 2026-03-01,/, 3));
  const withoutBy = [{ number: 1, query: monthly(1, { by: undefined }) }];
  expect(findPosition(withoutBy, query, false)).toMatchObject({ why: expect.stringContaining('Move to a new folder') });
});

test('by and distinct come from the folder, but where does not', () => {
  const folder = [{ query: monthly(1, { distinct: 'user' }) }];
  const query = monthly(2, { by: undefined, where: undefined });
  expect(completeQuery(folder, query)).toEqual(monthly(2, { distinct: 'user', where: undefined }));
  expect(completeQuery(folder, monthly(2, { by: 'model' })).by).toBe('model');
});

test('the command that is due keeps a new filter and total', () => {
  const changes = { total: 't', where: '{}' };
  expect(findPosition(headers, monthly(4, changes), false)).toMatchObject({ due: monthly(3, changes) });
});
