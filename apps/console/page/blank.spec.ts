import { blankOf } from './blank.ts';

test.each<[object, unknown]>([
  [{ type: 'integer' }, 0],
  [{ type: ['null', 'boolean'] }, false],
  [{ anyOf: [{ type: ['number'] }, { not: { type: 'null' } }] }, 0],
  [{ anyOf: [{ type: ['object', 'null'] }, {}] }, {}],
  [{ oneOf: [{ type: 'null' }, { type: 'array' }] }, []],
  [{ $ref: '#/$defs/amount' }, 0],
  [{ $ref: '#/$defs/Price%3CEUR~1kg%3E' }, 0],
  [{ $ref: '#/properties/field' }, ''],
  [{ type: 'string', enum: ['placed', 'paid'] }, 'placed'],
  [{ const: 2 }, 2],
  [{}, ''],
])('a field with the schema %j starts as %j', (field, blank) => {
  const amount = { type: 'number' };
  const schema = { $defs: { amount, 'Price<EUR/kg>': amount }, properties: { field } };
  expect(JSON.parse(blankOf({ schema, id_field: 'id' }))).toEqual({ id: '', field: blank });
});

test('the record has the key, the id, and the fields of all parts of the schema', () => {
  const schema = { properties: { units: { type: 'number' } }, allOf: [{ properties: { units: {}, note: {} } }] };
  const blank = blankOf({ schema, id_field: 'id', partition_key: 'order' });
  expect(JSON.parse(blank)).toEqual({ order: '', id: '', units: 0, note: '' });
});
