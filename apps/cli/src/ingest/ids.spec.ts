import { readJson } from '@tidemark/wire';
import { Ids } from './ids.ts';

function checked(idField: string | string[], given: string | undefined, text: string): string {
  const entry = new Ids({ name: 't', id_field: idField }, given, false).check({ line: 1, text });
  return 'error' in entry ? entry.error : `${entry.id} ${entry.text}`;
}

test.each<[string | string[], string | undefined, string, string]>([
  ['id', 'n', '{"n":9007199254740993}', '9007199254740993 {"id":9007199254740993,"n":9007199254740993}'],
  ['id', 'a, b', '{"a":1,"b":"x"}', '["1","x"] {"id":"[\\"1\\",\\"x\\"]","a":1,"b":"x"}'],
  ['id', 'a,b', '{"a,b":1}', '1 {"id":1,"a,b":1}'],
  ['id', '/o/id', '{"o":{"id":"x"}}', 'x {"id":"x","o":{"id":"x"}}'],
  ['id', '_id', '{"_id":{"$oid":"65"}}', '65 {"id":"65","_id":{"$oid":"65"}}'],
  [['a', '/b'], undefined, '{"a":1,"b":"x"}', '["1","x"] {"a":1,"b":"x"}'],
  [['a', 'b'], 'a,b', '{"a":1,"b":"x"}', '["1","x"] {"a":1,"b":"x"}'],
])('with the id field %j and --id %s, %s has its id', (idField, given, text, expected) => {
  expect(checked(idField, given, text)).toBe(expected);
});

test.each<[string | string[], string | undefined, string, string]>([
  ['id', 'order.id', '{"order":{"id":1}}', "give --id '/order/id'"],
  ['id', 'order', '{"order":{"n":2,"id":1}}', "as in --id '/order/id'"],
  ['_id', undefined, '{"_id":{"$oid":"65"}}', '"id_field": "/_id/$oid"'],
  ['id', 'a,b', '{"a":1,"b":""}', 'no id in b: name another field'],
  [['a', 'b'], undefined, '{"b":1}', 'no id in a'],
  ['id', 'a', '{"a":1,"id":2}', '--id would replace its id'],
])('with the id field %j and --id %s, %s is refused with a cure', (idField, given, text, cure) => {
  expect(checked(idField, given, text)).toContain(cure);
});

test.each<[string | string[], string, string]>([
  ['order', 'order,sku', '"id_field": ["order","sku"]'],
  [['a', 'b'], 'c', 'the id of this table is made of a, b'],
  ['/a/b', 'c', 'cannot fill /a/b'],
])('a table with the id field %j cannot take --id %s', (idField, given, message) => {
  expect(() => checked(idField, given, '{}')).toThrow(message);
});

test.each(['id', 'whole-row'])('without deduplication, the field %s is no id, which an import must allow', (name) => {
  const table = { name: 't', id_field: name, dedupe: false } as const;
  const entry = { line: 1, text: `{"${name}":"a"}` };
  const ids = new Ids(table, undefined, true);
  expect(ids.check(entry)).toEqual({ ...entry, id: null });
  expect([ids.storedId(readJson(entry.text)), ids.isWholeRow, ids.fields]).toEqual([null, false, []]);
  expect(() => new Ids(table, undefined, false)).toThrow('nothing was stored: give --allow-missing-ids');
  expect(() => new Ids(table, name, true)).toThrow('instead of --id');
});

test('a stored id begins with the partition key, and --id still fills the id field', () => {
  const ids = new Ids({ name: 't', id_field: 'id', partition_key: 'order' }, 'n', false);
  expect(ids.check({ line: 1, text: '{"order":"o","n":1}' })).toMatchObject({ text: '{"id":1,"order":"o","n":1}' });
  expect(ids.storedId(readJson('{"id":1,"order":"o"}'))).toBe('["o","1"]');
});
