import { whereOf } from './where.ts';
import { startFold } from './testing/fold.ts';

test('conditions are read without losing digits', () => {
  expect(whereOf({})).toEqual([]);
  const where = '{"shop":"c\\u006frner","open":true,"size":{"gte":1.50,"lt":9007199254740993}}';
  expect(whereOf({ where })).toEqual([
    { field: 'shop', test: 'eq', value: '"corner"' },
    { field: 'open', test: 'eq', value: 'true' },
    { field: 'size', test: 'gte', value: '1.50' },
    { field: 'size', test: 'lt', value: '9007199254740993' },
  ]);
});

test.each([
  ['shop=corner', 'invalid json'],
  ['[]', 'expected a JSON object such as {"status":"open"}'],
  ['{"a":1,"a":2}', '"a" is given twice'],
  ['{"a":{}}', '"a" has no condition'],
  ['{"a":{"ge":1}}', '"ge" is none of eq, gt, gte, lt, lte'],
  ['{"a":null}', '"a" can only be compared with a string, a number, true or false'],
  ['{"a":{"eq":[1]}}', '"a" can only be compared'],
  [JSON.stringify({ ...Array(21).fill(1) }), 'more than 20 conditions'],
])('what is no condition is refused: %s', (where, why) => {
  const message = expect.stringMatching(/^where: /);
  expect(() => whereOf({ where })).toThrow(expect.objectContaining({ code: 'malformed', message }));
  expect(() => whereOf({ where })).toThrow(why);
});

test('FLD-8: a list takes conditions, and names a parameter that it does not know in a header', async () => {
  const fold = await startFold();
  try {
    await fold.append('a');
    await fold.worker.tick();
    const list = (query: string) => fetch(`${fold.url}/v1/streams/0.events/documents/events?${query}`);
    const none = await list(`where=${encodeURIComponent('{"body":"x"}')}`);
    expect([await none.json(), none.headers.get('tidemark-warning')]).toEqual([
      { documents: [], next: null, folded_through: 1 },
      null,
    ]);
    expect((await list('where=x')).status).toBe(400);
    const answer = await list('limt=5&limit=5');
    expect([answer.status, answer.headers.get('tidemark-warning')]).toEqual([
      200,
      'limt: unknown query parameter; this route has only after, limit, where, min_seq, min_op, wait; it was ignored',
    ]);
  } finally {
    await fold.close();
  }
});
