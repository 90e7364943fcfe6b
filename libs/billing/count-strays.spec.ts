import { type JsonObject, readJson } from '@tidemark/wire';
import { countStrays, NO_STRAYS } from './count-strays.ts';
import type { RunQuery } from './result.ts';
import { factsOf } from './testing/facts.ts';

const EVENTS = [
  { customer: 'acme', time: null },
  { customer: 'b', time: null },
  { customer: 'b', time: null },
  { customer: 'b', time: '2024-06-01' },
  { customer: 'acme', time: '2027-01-10' },
];

const runOn =
  (events: typeof EVENTS): RunQuery =>
  async ({ where, from = '0000', to = '9999' }) => {
    const selected = events.filter(({ customer }) => where?.includes(`"${customer}"`) ?? true);
    const count = selected.filter(({ time }) => time !== null && from <= time && time < to).length;
    const undated = selected.filter(({ time }) => time === null).length;
    const rows = [readJson(JSON.stringify({ count })) as JsonObject];
    return { rows, body: { more: false, undated, warnings: [] }, warning: null };
  };
const run = runOn(EVENTS);

test('INV-3: accepted events that a new filter or the passing time leaves out are counted, as is the history', async () => {
  const accepted = { strays: { found: { ...NO_STRAYS, undated: 3n, future: 1n }, futureFrom: '2027-01-02' } };
  const { job, ledger } = factsOf(accepted, { query: { where: '{"customer":"acme"}' } });
  expect(await countStrays(run, job.query, ledger.headers, Date.parse('2027-02-01'))).toMatchObject({
    found: { undated: 1n, future: 0n },
    dropped: { undated: 2n, future: 0n },
    left: { undated: 0n, future: 1n },
    history: 0n,
    historyOfLast: 1n,
  });
});

describe('INV-3: after a change of the filter,', () => {
  const ACME = { query: { where: '{"customer":"acme"}' } };
  const FUTURE_MS = Date.parse('2027-02-01');

  test.each([
    ['dropped', 'undated', null, 2n],
    ['left', 'future', '2999-01-01', 1n],
  ] as const)('an event that arrives between two queries does not lower %s.%s', async (fact, name, time, count) => {
    const accepted = { strays: { found: { ...NO_STRAYS, future: 1n }, futureFrom: '2027-01-02' } };
    const { job, ledger } = factsOf(accepted, ACME);
    const later = runOn([...EVENTS, { customer: 'acme', time }]);
    for (let arrivesAt = 0, queries = 1; arrivesAt < queries; arrivesAt++) {
      queries = 0;
      const racing: RunQuery = (parameters) => (queries++ < arrivesAt ? run : later)(parameters);
      const strays = await countStrays(racing, job.query, ledger.headers, FUTURE_MS);
      expect(strays[fact]?.[name]).toBeGreaterThanOrEqual(count);
    }
  });

  test('a table without such events gets only the filters as the user wrote them', async () => {
    const { job, ledger } = factsOf({}, ACME);
    const query = jest.fn(runOn([]));
    await countStrays(query, job.query, ledger.headers, FUTURE_MS);
    expect(new Set(query.mock.calls.map(([{ where }]) => where))).toEqual(new Set([ACME.query.where, undefined]));
  });
});
