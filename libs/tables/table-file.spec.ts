import { readJson } from '@tidemark/wire';
import { LENIENT_RULES, tableFile } from './table-file.ts';

const parse = (file: object) => tableFile('calls', readJson(JSON.stringify(file)), LENIENT_RULES).safeParse(file);

test.each<[string, unknown]>([
  ['totals', { usage: { by: ['customer'], sum: ['price'] } }],
  ['partitions', 4],
  ['sender', { format: 'json' }],
  ['require_id', true],
  ['retention', '7d'],
  ['ignore_in_repeats', ['sent_at']],
])('a table with %s cannot turn deduplication off', (name, value) => {
  expect(parse({ [name]: value }).data?.dedupe).toBe(true);
  expect(parse({ [name]: value, dedupe: false }).error?.issues).toMatchObject([
    { path: [name], message: expect.stringContaining('"dedupe": false') },
  ]);
});

test('a table that only allows missing ids can turn deduplication off', () => {
  expect(parse({ id_field: 'id', require_id: false, dedupe: false }).data?.dedupe).toBe(false);
});

test('PAR-9: a partition key turns on the order, and requires ids', () => {
  expect(parse({ partitions: 4, partition_key: '/order/id' }).data).toMatchObject({
    partitionKey: { path: ['order', 'id'] },
    requireId: true,
    ordered: true,
    fold: { ordered: true },
  });
});

test.each<[string, object]>([
  ['partition_key', { partitions: undefined }],
  ['partition_key', { id_field: '/order' }],
  ['ordered', { ordered: false }],
  ['require_id', { require_id: false }],
  ['entity', { entity: 'order' }],
  ['partitions', { dedupe: false }],
])('PAR-9: a table with a partition key has a problem in %s if it has %j', (name, members) => {
  expect(parse({ partitions: 4, partition_key: 'order', ...members }).error?.issues).toMatchObject([{ path: [name] }]);
});
