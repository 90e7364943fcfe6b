import { RESULTS_MAX } from '@tidemark/kernel';
import { type EndedRecord, ResultTally, refuse } from './response.ts';

const stored = (op: string | null): EndedRecord => ({ end: 'stored', op });
const duplicate = (op: string | null): EndedRecord => ({ end: 'duplicate', op });
const failed: EndedRecord = { end: 'rejected', op: null, rejected: { status: 413, error: 'too "big"' } };

function tallyOf(...results: EndedRecord[]): ResultTally {
  const tally = new ResultTally();
  tally.add(results);
  return tally;
}

test('ING-1, FLD-8: a single object is answered with its result, and its op id in a header', () => {
  expect(tallyOf(stored('ab')).single()).toEqual({
    status: 200,
    body: '{"ok":true}',
    headers: { 'Tidemark-Op': 'ab' },
  });
  expect(tallyOf(duplicate('ab')).single()).toEqual({
    status: 200,
    body: '{"duplicate":true}',
    headers: { 'Tidemark-Op': 'ab' },
  });
  expect(tallyOf(stored(null)).single()).toEqual({ status: 200, body: '{"ok":true}', headers: {} });
});

test('ING-1, OPS-6: a single object that is rejected is answered with its own status', () => {
  expect(tallyOf(failed).single()).toEqual({
    status: 413,
    body: '{"error":"too \\"big\\""}',
    headers: { 'Tidemark-Outcome': 'not-done' },
  });
});

test('ING-1, FLD-8: a batch is answered with exact counts and one result per record, in order, across windows', () => {
  const tally = tallyOf(stored('ab'), failed);
  tally.add([duplicate('cd'), stored(null), duplicate(null)]);
  expect(tally.batch()).toEqual({
    status: 200,
    headers: {},
    body:
      '{"total":5,"succeeded":2,"failed":1,"duplicates":2,"results":[' +
      '{"index":1,"ok":true,"op":"ab"},{"index":2,"error":"too \\"big\\""},{"index":3,"duplicate":true,"op":"cd"},' +
      '{"index":4,"ok":true},{"index":5,"duplicate":true}]}',
  });
});

test('ING-1: an empty batch has an empty list of results', () => {
  expect(tallyOf().batch().body).toBe('{"total":0,"succeeded":0,"failed":0,"duplicates":0,"results":[]}');
});

test('ING-1: results end at 10,000, counts stay exact', () => {
  const tally = new ResultTally();
  for (let i = 0; i < 41; i++) tally.add(Array<EndedRecord>(250).fill(stored(null)));
  const { results, ...counts } = JSON.parse(tally.batch().body);
  expect(counts).toEqual({ total: 10_250, succeeded: 10_250, failed: 0, duplicates: 0 });
  expect(results).toHaveLength(RESULTS_MAX);
  expect(results.at(-1)).toEqual({ index: RESULTS_MAX, ok: true });
});

test('ING-1: results include failures wherever they are, and the first 10,000 if there are more', () => {
  const tally = new ResultTally();
  for (let i = 0; i < 48; i++) tally.add(Array<EndedRecord>(250).fill(stored(null)));
  tally.add([failed, stored(null), failed]);
  const { results, ...counts } = JSON.parse(tally.batch().body);
  expect(counts).toEqual({ total: 12_003, succeeded: 12_001, failed: 2, duplicates: 0 });
  expect(results).toHaveLength(RESULTS_MAX);
  expect(results.slice(-3)).toEqual([
    { index: RESULTS_MAX - 2, ok: true },
    { index: 12_001, error: 'too "big"' },
    { index: 12_003, error: 'too "big"' },
  ]);
  for (let i = 0; i < 48; i++) tally.add(Array<EndedRecord>(250).fill(failed));
  const more = JSON.parse(tally.batch().body);
  expect([more.failed, more.results.length]).toEqual([12_002, RESULTS_MAX]);
  expect(more.results.at(-1)).toEqual({ index: 22_001, error: 'too "big"' });
});

test('ING-1, OPS-6: a refusal has the outcome, and the wait in whole seconds, rounded up', () => {
  expect(refuse(503, 'later', { retryAfterMs: 29_001, outcome: 'partly' })).toEqual({
    status: 503,
    body: '{"error":"later"}',
    headers: { 'Tidemark-Outcome': 'partly', 'Retry-After': '30' },
  });
  expect(refuse(500, 'no', { retryAfterMs: null }).headers).toEqual({ 'Tidemark-Outcome': 'not-done' });
});

test('ING-15: the details name a duplicate with other content even if the results have no room for all records', () => {
  const tally = new ResultTally({ hasDetails: true });
  tally.add([...Array.from({ length: RESULTS_MAX }, () => stored(null)), { ...duplicate('ab'), content: 'different' }]);
  const { results } = JSON.parse(tally.batch().body);
  expect(results).toHaveLength(RESULTS_MAX);
  expect(results.at(-1)).toMatchObject({ index: RESULTS_MAX + 1, content: 'different' });
});
