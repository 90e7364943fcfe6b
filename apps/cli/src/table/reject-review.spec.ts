import { withNewId } from '@tidemark/ingest/new-id';
import { UNDER_ANY_KEY } from '@tidemark/ingest/plain-ids';
import type { IdRules } from '@tidemark/ingest/prepare';
import { type Reject, sameIdError, type TotalRule } from '@tidemark/tables';
import { memberField, parseField } from '@tidemark/wire';
import { RejectReview, type RejectVerdict } from './reject-review.ts';

const ID = memberField('id');
const TIME = memberField('time');
const USAGE: TotalRule = {
  name: 'usage',
  where: '{"status":200}',
  by: [
    { kind: 'member', field: memberField('customer') },
    { kind: 'period', field: TIME, every: 'day', zone: 'UTC' },
  ],
  sum: [parseField('/data/n')!],
  min: [],
  max: [],
};
const STORED = { id: 'a', customer: 'acme', time: '2026-01-05T10:00:00Z', status: 200, data: { n: 5 } };
const LATER = { time: '2026-02-01T00:00:00Z' };
const OTHER = { data: { n: 6 } };
const TWO_FIELDS = { idField: { text: 'id,time', fields: [ID, TIME] } };

const recordWith = (fields: object): string => JSON.stringify({ ...STORED, ...fields });

function rejectWith(fields: object, error = sameIdError('id')): Reject {
  const text = recordWith(fields);
  return { id: 'f'.repeat(64), error, text, bytes: text.length };
}

function reviewAll(rejects: Reject[], stored = [recordWith({})], rules: Partial<IdRules> = {}): RejectVerdict[] {
  const table = { dedupe: true, idField: ID, requireId: true, timestamps: [], sender: null, ...rules };
  const review = new RejectReview({ ...table, fold: { totals: [USAGE] } }, ID);
  for (const reject of rejects) review.watch(reject);
  for (const text of ['not json', '{}', ...stored]) review.addStored(text);
  return rejects.map((reject) => review.review(reject));
}

const kindsOf = (reviews: RejectVerdict[]): string[] => reviews.map(({ kind }) => kind);

test.each([
  [{}, 'retry', []],
  [{ ...LATER, attempt: 2 }, 'retry', ['time', 'attempt']],
  [{ data: { n: 5, trace: 'x' } }, 'retry', ['data']],
  [{ ...LATER, ...OTHER }, 'other', ['time', 'data']],
  [{ customer: 'globex' }, 'other', ['customer']],
  [{ status: undefined }, 'other', ['status']],
])('a record that differs by %j is: %s', (changes, kind, fields) => {
  expect(reviewAll([rejectWith(changes)])).toEqual([{ kind, id: 'a', fields }]);
});

test.each([
  [5, '5', 'retry'],
  ['1.50', '1.5', 'retry'],
  [2.4e-7, '0.00000024', 'retry'],
  [5, '50', 'other'],
  ['2.4e-7', '0.00000024', 'other'],
])('amounts are compared by what they add: after %j, %j is: %s', (stored, n, kind) => {
  expect(kindsOf(reviewAll([rejectWith({ data: { n } })], [recordWith({ data: { n: stored } })]))).toEqual([kind]);
});

test('groups are not compared as amounts', () => {
  expect(kindsOf(reviewAll([rejectWith({ customer: '007' })], [recordWith({ customer: '7' })]))).toEqual(['other']);
});

test('rejects repeat each other only with the same id and usage, also if the stored record is gone', () => {
  const rejects = [OTHER, { ...OTHER, ...LATER }, { ...OTHER, id: 'b' }].map((fields) => rejectWith(fields));
  expect(kindsOf(reviewAll(rejects))).toEqual(['other', 'repeat', 'unknown']);
  expect(kindsOf(reviewAll(rejects, []))).toEqual(['unknown', 'repeat', 'unknown']);
});

test.each([{}, TWO_FIELDS, { dedupe: false }])(
  'a recovered record covers its retries, also if its reject was erased (%#)',
  (rules) => {
    const first = rejectWith(OTHER);
    const retry = rejectWith({ ...OTHER, attempt: 2 });
    const recovered = withNewId(first, ID);
    expect(kindsOf(reviewAll([retry], [recordWith({}), recovered], rules))).toEqual(['repeat']);
    const corrected = recovered.replace('"n":6', '"n":1');
    expect(kindsOf(reviewAll([first, retry], [recordWith({}), corrected], rules))).toEqual(['imported', 'repeat']);
  },
);

test('a timestamp is compared as the table stores it, also in an id', () => {
  const retry = rejectWith({ time: '2026-01-05T11:00:00+01:00', attempt: 2 });
  const rules = { ...TWO_FIELDS, timestamps: [{ ...TIME, epoch: null }] };
  expect(reviewAll([retry], undefined, rules)).toMatchObject([{ kind: 'retry', fields: ['attempt'] }]);
});

test('a record that was refused for another reason is never taken for a retry', () => {
  const rejects = [{}, { id: undefined }, { id: undefined }].map((fields) => rejectWith(fields, 'refused'));
  expect(kindsOf(reviewAll(rejects))).toEqual(['refused', 'no_id', 'no_id']);
});

test("a confined caller's retry is not called other usage for lacking the customer that its grant adds", () => {
  const rejects = [LATER, OTHER].map((change) => ({
    ...rejectWith({ ...change, customer: undefined }),
    caller: 'acme',
  }));
  expect(kindsOf(reviewAll(rejects))).toEqual(['incomplete', 'other']);
});

test('a record is compared with that of another partition key only if its id counts once under all keys', () => {
  const review = (error: string, ...fields: object[]) => {
    const rejects = fields.map((changes) => rejectWith(changes, error));
    return kindsOf(reviewAll(rejects, [recordWith({ shop: 1 })], { partitionKey: memberField('shop') }));
  };
  const others = [{ shop: 2 }, { shop: 2, ...OTHER }, { shop: 3, ...OTHER }];
  expect(review(sameIdError(`"id"${UNDER_ANY_KEY}`), ...others)).toEqual(['retry', 'other', 'repeat']);
  expect(review(sameIdError('"id"'), ...others)).toEqual(['unknown', 'unknown', 'unknown']);
});
