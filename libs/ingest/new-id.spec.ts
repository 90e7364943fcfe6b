import { hash } from 'node:crypto';
import { SAME_ID } from '@tidemark/kernel';
import { type TotalRule, fieldList } from '@tidemark/tables';
import { memberField, parseField } from '@tidemark/wire';
import { findSpareIdField, withNewId } from './new-id.ts';

const HASH = 'ab'.repeat(8);

test.each([
  ['id', 'missing id', '{"n":1}', `{"n":1,"id":"${HASH}"}`],
  ['id', 'missing id', '{"id":null}', `{"id":"${HASH}"}`],
  ['id', '/n: must be number', '{"id":"r1","n":"1"}', '{"id":"r1","n":"1"}'],
  ['/a/id', 'missing id', '{}', '{}'],
  ['id', 'invalid json', '{"id":', '{"id":'],
])('with the id field %s, a reject for "%s" turns %s into %s', (field, error, text, expected) => {
  expect(withNewId({ id: HASH.repeat(4), error, text, bytes: text.length }, parseField(field)!)).toBe(expected);
});

test('a reused id gets a suffix that only the retries of its record share', () => {
  const renamed = (text: string, field = 'id') =>
    withNewId({ id: hash('sha256', text), error: SAME_ID, text, bytes: text.length }, parseField(field)!);
  const idOf = (text: string) => JSON.parse(renamed(text)).id;
  expect(renamed('{"id":"r1","n":9007199254740993.10}')).toMatch(/^{"id":"r1~[\da-f]{16}","n":9007199254740993.10}$/);
  expect(renamed('{"a":{"id":7}}', '/a/id')).toMatch(/^{"a":{"id":"7~[\da-f]{16}"}}$/);
  expect(idOf('{"n": 1, "id": "r1"}')).toBe(idOf('{"id":"r1","n":1}'));
  expect(idOf('{"id":"r1","n":2}')).not.toBe(idOf('{"id":"r1","n":1}'));
});

test('a new id never changes a field that a total reads', () => {
  const [request, customer, time] = [memberField('request'), memberField('customer'), memberField('time')];
  const by: TotalRule['by'] = [
    { kind: 'member', field: customer },
    { kind: 'period', field: time, every: 'day', zone: 'UTC' },
  ];
  const rules = { totals: [{ name: 'usage', where: '{"status":"ok"}', by, sum: [], min: [], max: [] }] };
  expect(findSpareIdField(fieldList([request, memberField('status'), customer, time]), rules)).toBe(request);
  expect(findSpareIdField(fieldList([customer, time]), rules)).toBeUndefined();
  expect(findSpareIdField(fieldList([request, customer]), { totals: [], partitionKey: customer })).toBe(request);
});
