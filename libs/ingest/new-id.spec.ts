import { SAME_ID } from '@tidemark/kernel';
import { type TotalRule, fieldList } from '@tidemark/tables';
import { memberField, parseField } from '@tidemark/wire';
import { findSpareIdField, withNewId } from './new-id.ts';

const HASH = 'ab'.repeat(8);

test.each([
  ['id', SAME_ID, '{"id":"r1","n":9007199254740993.10}', `{"id":"r1~${HASH}","n":9007199254740993.10}`],
  ['/a/id', SAME_ID, '{"a":{"id":7}}', `{"a":{"id":"7~${HASH}"}}`],
  ['id', 'missing id', '{"n":1}', `{"n":1,"id":"${HASH}"}`],
  ['id', 'missing id', '{"id":null}', `{"id":"${HASH}"}`],
  ['id', '/n: must be number', '{"id":"r1","n":"1"}', '{"id":"r1","n":"1"}'],
  ['/a/id', 'missing id', '{}', '{}'],
  ['id', 'invalid json', '{"id":', '{"id":'],
])('with the id field %s, a reject for "%s" turns %s into %s', (field, error, text, expected) => {
  expect(withNewId({ id: HASH.repeat(4), error, text, bytes: text.length }, parseField(field)!)).toBe(expected);
});

test('a new id never changes a field that a total reads', () => {
  const [request, customer, time] = [memberField('request'), memberField('customer'), memberField('time')];
  const by: TotalRule['by'] = [
    { kind: 'member', field: customer },
    { kind: 'period', field: time, every: 'day', zone: 'UTC' },
  ];
  const rules = { totals: [{ name: 'usage', where: null, by, sum: [], min: [], max: [] }] };
  expect(findSpareIdField(fieldList([request, customer, time]), rules)).toBe(request);
  expect(findSpareIdField(fieldList([customer, time]), rules)).toBeUndefined();
});
