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
