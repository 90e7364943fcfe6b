import * as fc from 'fast-check';
import { Fault } from '@tidemark/kernel';
import { ENDS, type RecordEnd, type RecordToSettle, type Settlement, settle, settleReserveFault } from './settle.ts';

const LEASE_MS = 29_500;
const CLAIM = {};
const claimed = (end: RecordEnd): RecordToSettle => ({ end, claim: CLAIM });
const unclaimed = (end: RecordEnd): RecordToSettle => ({ end, claim: null });

/** A record that repeats the id of an earlier one. */
interface Repeat extends RecordToSettle {
  readonly first: RecordToSettle;
}
const isRepeat = (record: RecordToSettle): record is Repeat => 'first' in record;

/**
 * The promised rules, written independently of settle: what is known about the event in the queue decides what happens
 * to the claim, and what the client is answered.
 */
const inQueue = ({ end }: RecordToSettle) => end === 'stored';
const maybeInQueue = ({ end }: RecordToSettle) => end === 'unavailable' || end === 'unknown';

/** The status, error and wait that a single record asks for. */
function complaint(record: RecordToSettle): [status: number, error: string, waitMs: number | null] | null {
  const { end, claim } = record;
  if (end === 'in_flight') return [503, 'a request with the same dedupe id is in flight', LEASE_MS];
  if (end === 'full') return [503, 'service unavailable', 30_000];
  if (end === 'unavailable') return [503, 'service unavailable', claim === null ? 5_000 : LEASE_MS];
  return end === 'unknown' ? [500, 'publish failed', null] : null;
}

function expectRules(records: readonly RecordToSettle[], earlierQueued: boolean): void {
  const settlement = settle(records, { leaseMs: LEASE_MS, earlierQueued });
  const claims = records.filter(({ claim }) => claim !== null);
  same(settlement.commit, claims.filter(inQueue));
  same(
    settlement.release,
    claims.filter((record) => !inQueue(record) && !maybeInQueue(record)),
  );
  expectAnswer(records, earlierQueued, settlement);
}

function expectAnswer(
  records: readonly RecordToSettle[],
  earlierQueued: boolean,
  { failure }: Pick<Settlement<RecordToSettle>, 'failure'>,
): void {
  const complaints = records.flatMap((record) => {
    const heard = complaint(record);
    return heard === null ? [] : [heard];
  });
  const unsent = records.some((record) => record.end === 'unsent' && !isRepeat(record));
  if (complaints.length === 0 && !unsent) {
    if (failure !== null) throw new Error('a window without a failing record goes on');
    for (const record of records) if (isRepeat(record)) expectRepeat(record);
    return;
  }
  const [status, error] = complaints[0] ?? [503, 'service unavailable'];
  const waits = complaints.length === 0 ? [5_000] : complaints.flatMap(([, , wait]) => (wait === null ? [] : [wait]));
  const retryAfterMs = waits.length === 0 ? null : waits.reduce((a, b) => (a > b ? a : b));
  const known =
    earlierQueued || records.some((record) => inQueue(record) || record.end === 'duplicate') ? 'partly' : 'not-done';
  same(failure, { status, error, retryAfterMs, outcome: records.some(maybeInQueue) ? 'unknown' : known });
}

/** If the window goes on, the event of the first is either stored or too large. */
function expectRepeat({ first, end }: Repeat): void {
  const expected = first.end === 'too_large' ? 'repeats_too_large' : 'duplicate';
  if (end !== expected) expect(end).toBe(expected);
}

/** Member by member: Jest's matchers would be slow for 250,000 windows. */
function same(actual: object | null, expected: object): void {
  const members = Object.entries(expected);
  const found = actual as Readonly<Record<string, unknown>> | null;
  const equal = found !== null && Object.keys(found).length === members.length;
  if (!equal || members.some(([name, value]) => found[name] !== value)) expect(actual).toEqual(expected);
}

const PLAIN = [unclaimed('rejected'), unclaimed('duplicate')];
const PUBLISHED = (['stored', 'full', 'too_large', 'unavailable', 'unknown', 'unsent'] as const).flatMap((end) => [
  unclaimed(end),
  claimed(end),
]);
/** Nothing is sent while another request holds an id of the window. */
const HELD_BACK = [unclaimed('in_flight'), unclaimed('unsent'), claimed('unsent')];

/**
 * Every window of `size` records over the alphabet. Each later record is also a repeat of every earlier one that has an
 * id.
 */
function* windows(
  size: number,
  alphabet: readonly RecordToSettle[],
  before: readonly RecordToSettle[] = [],
): Generator<readonly RecordToSettle[]> {
  if (before.length === size) return yield before;
  const repeats = before.flatMap((first): Repeat[] =>
    hasId(first) ? [{ end: ENDS[first.end].repeat, claim: null, first }] : [],
  );
  for (const record of [...alphabet, ...repeats]) yield* windows(size, alphabet, [...before, record]);
}

const hasId = (record: RecordToSettle): boolean =>
  record.claim !== null || (!isRepeat(record) && (record.end === 'duplicate' || record.end === 'in_flight'));

test.each([0, 1, 2, 3, 4])('ING-2, ING-3: every window of %i published records settles by the rules', (size) => {
  for (const records of windows(size, [...PLAIN, ...PUBLISHED])) {
    expectRules(records, false);
    expectRules(records, true);
  }
});

test.each([1, 2, 3, 4])(
  'ING-2: every window of %i records with an id that another request holds settles by the rules',
  (size) => {
    for (const records of windows(size, [...PLAIN, ...HELD_BACK])) {
      expectRules(records, false);
      expectRules(records, true);
    }
  },
);

const anyWindow = fc
  .array(fc.constantFrom(...PLAIN, ...PUBLISHED), { minLength: 1, maxLength: 256 })
  .map((records) => records.map((record, at) => ({ ...record, at })));

test('ING-2: every claim is committed, released or left to lapse, in the order of the records', async () => {
  await fc.assert(
    fc.property(anyWindow, (records) => {
      const { commit, release } = settle(records, { leaseMs: LEASE_MS, earlierQueued: false });
      const lapse = records.filter((record) => record.claim !== null && maybeInQueue(record));
      const positions = [commit, release, lapse].map((list) => list.map(({ at }) => at));
      const claims = records.flatMap(({ claim, at }) => (claim === null ? [] : [at]));
      expect(positions.flat().sort((a, b) => a - b)).toEqual(claims);
      for (const list of positions) expect([...list].sort((a, b) => a - b)).toEqual(list);
    }),
  );
});

test('ING-2: what happens to a claim does not depend on the other records of the window', async () => {
  const place = ({ commit, release }: Settlement<RecordToSettle & { at: number }>, at: number) =>
    commit.some((one) => one.at === at) ? 'commit' : release.some((one) => one.at === at) ? 'release' : 'lapse';
  await fc.assert(
    fc.property(anyWindow, fc.nat(), (records, any) => {
      const one = records[any % records.length]!;
      const context = { leaseMs: LEASE_MS, earlierQueued: false };
      if (one.claim === null) return;
      expect(place(settle(records, context), one.at)).toBe(place(settle([one], context), one.at));
    }),
  );
});

const REFUSED = { at: 'release', status: 503, retryAfterMs: 30_000, outcome: 'partly' };
test.each([
  ['full', REFUSED],
  ['unavailable', { at: 'lapse', status: 503, retryAfterMs: LEASE_MS, outcome: 'unknown' }],
  ['unknown', { at: 'lapse', status: 500, retryAfterMs: null, outcome: 'unknown' }],
] as const)(
  'ING-2: sent one by one, %s at k commits the records before k and releases those after it',
  (end, expected) => {
    for (const k of [1, 2, 100, 256]) {
      const records = Array.from({ length: 256 }, (_, at) => ({
        ...claimed(at + 1 < k ? 'stored' : at + 1 === k ? end : 'unsent'),
        at,
      }));
      const settlement = settle(records, { leaseMs: LEASE_MS, earlierQueued: true });
      const range = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i);
      expect(settlement.commit.map(({ at }) => at)).toEqual(range(0, k - 1));
      expect(settlement.release.map(({ at }) => at)).toEqual(range(expected.at === 'release' ? k - 1 : k, 256));
      const { status, retryAfterMs, outcome } = expected;
      expect(settlement.failure).toMatchObject({ status, retryAfterMs, outcome });
    }
  },
);

test('ING-3: of several failing records the first gives the status, and the longest wait is asked for', () => {
  const records = [claimed('unknown'), claimed('full'), unclaimed('unavailable')];
  const { failure } = settle(records, { leaseMs: LEASE_MS, earlierQueued: false });
  expect(failure).toEqual({ status: 500, error: 'publish failed', retryAfterMs: 30_000, outcome: 'unknown' });
});

test('ING-2: a reserve that can succeed later is a 503 with 5 s to wait, any other a 500 without', () => {
  for (const earlierQueued of [false, true]) {
    const outcome = earlierQueued ? 'partly' : 'not-done';
    for (const code of ['unavailable', 'disk_full'] as const) {
      expect(settleReserveFault(new Fault(code, 'x'), earlierQueued)).toEqual({
        status: 503,
        error: 'dedupe store unavailable',
        retryAfterMs: 5_000,
        outcome,
      });
    }
    for (const code of ['misconfigured', 'corrupt', 'internal', 'unknown_outcome'] as const) {
      expect(settleReserveFault(new Fault(code, 'x'), earlierQueued)).toEqual({
        status: 500,
        error: 'dedupe failed',
        retryAfterMs: null,
        outcome,
      });
    }
  }
});
