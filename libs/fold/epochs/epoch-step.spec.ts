import { NOTHING_FOLDED, type StoredMark } from '@tidemark/views';
import { MemoryTables, PER_CUSTOMER } from '../testing/totals.ts';
import { StreamRevisions } from '../code/stream-revisions.ts';
import { type EpochFacts, isOutdated, nextEpochStep } from './epoch-step.ts';

const S = '0.events';
const workerOf = (reducer: number, totals: number) =>
  new StreamRevisions(new Map([['event', reducer]]), new MemoryTables().set(S, totals, PER_CUSTOMER));
const wanted = workerOf(2, 2);

/** By default an epoch with the worker's revisions, folded through seq 10. */
function mark({
  reducer = 2,
  totals = 2,
  through = 10n,
  floor = 0n,
  erased = 0n,
  skipped = [] as bigint[],
  wrong = false,
} = {}): StoredMark {
  return {
    epoch: 1,
    version: 1,
    revisions: workerOf(reducer, totals).next(S),
    watermark: { ...NOTHING_FOLDED, foldedThrough: through, floor, skipped: skipped.map((to) => ({ from: to, to })) },
    notes: { notFolded: new Map(), declared: new Map(), erasedThrough: erased, ...(wrong && { needsRebuild: true }) },
  };
}

const [OURS, OLDER, NEWER, WRONG] = [mark(), mark({ reducer: 1 }), mark({ reducer: 3 }), mark({ wrong: true })];
const ERASED = mark({ erased: 5n });
const FOLD = { kind: 'fold', keepsTotals: false };
const start = (why: string, after = 0n, { revisions } = OURS) => ({ kind: 'start', why, after, revisions });
const abandon = (why: string) => ({ kind: 'abandon', why });
const refuse = (why: string) => ({ kind: 'refuse', why });
const switchAfter = (...seqs: bigint[]) => ({ kind: 'switch', recheck: seqs.map((to) => ({ from: to, to })) });

const removing = (...discard: string[]) => {
  const rules = { table: 'events', revision: 3, indexed: [], totals: [], discard };
  return new StreamRevisions(new Map([['event', 2]]), new MemoryTables().put(S, rules));
};

const CASES: Record<EpochFacts['reason'], [string, Partial<EpochFacts>, object][]> = {
  turn: [
    ['a new stream', { shown: null }, FOLD],
    ['a current epoch', {}, FOLD],
    ['a current epoch with deleted ops', { floor: 5n }, FOLD],
    ['older reducers', { shown: OLDER }, start('outdated')],
    ['older totals', { shown: mark({ totals: 1 }) }, start('outdated')],
    ['newer totals', { shown: mark({ totals: 3 }) }, FOLD],
    [
      'older reducers, newer totals',
      { shown: mark({ reducer: 1, totals: 3 }) },
      start('outdated', 0n, mark({ totals: 3 })),
    ],
    ['newer reducers', { shown: NEWER }, { kind: 'leave' }],
    ['newer reducers, older totals', { shown: mark({ reducer: 3, totals: 1 }) }, { kind: 'leave' }],
    ['older reducers, deleted ops', { shown: OLDER, floor: 5n }, { kind: 'adopt' }],
    ['older totals, deleted ops', { shown: mark({ totals: 1 }), floor: 5n }, { kind: 'fold', keepsTotals: true }],
    ['older totals, erased ops', { shown: mark({ totals: 1, erased: 5n }), floor: 5n }, start('outdated', 5n)],
    ['a flagged epoch', { shown: WRONG }, start('wrong')],
    ['a flagged epoch with deleted ops', { shown: WRONG, floor: 5n }, FOLD],
    ['a removal', { wanted: removing() }, { kind: 'remove' }],
    ['a removal with deleted ops', { wanted: removing(), floor: 5n }, { kind: 'fold', keepsTotals: true }],
    ['a confirmed removal with deleted ops', { wanted: removing(PER_CUSTOMER.name), floor: 5n }, { kind: 'remove' }],
    ['our build', { build: OURS }, { kind: 'continue' }],
    ['an older build', { build: OLDER }, abandon('outdated')],
    ['a newer build', { build: NEWER }, { kind: 'leave' }],
  ],
  advanced: [
    ['no build', {}, FOLD],
    ['a build that is behind', { build: mark({ through: 9n }) }, { kind: 'continue' }],
    ['a build that has caught up', { build: OURS }, switchAfter()],
    ['no shown epoch', { shown: null, build: OURS }, switchAfter()],
    ['skipped seqs', { shown: mark({ skipped: [4n] }), build: mark({ skipped: [2n, 4n] }) }, switchAfter(2n)],
    ['a build that met deleted ops', { build: mark({ floor: 5n }) }, abandon('ops_removed')],
    ['a downgrade', { shown: NEWER, build: OURS }, abandon('outdated')],
    ['a partial downgrade', { shown: mark({ reducer: 1, totals: 3 }), build: OURS }, abandon('outdated')],
    ['a downgrade that erases', { shown: NEWER, build: ERASED }, switchAfter()],
  ],
  operator: [
    ['a new stream', { shown: null }, start('operator')],
    ['a current epoch', {}, start('operator')],
    ['erased ops', { shown: ERASED, floor: 5n }, start('operator', 5n)],
    ['ops deleted after an erasure', { shown: ERASED, floor: 6n }, refuse('ops_removed')],
    ['newer reducers', { shown: NEWER }, refuse('newer_reducers')],
    ['a running build', { build: OURS }, refuse('running')],
  ],
  wrong: [
    ['a new stream', { shown: null }, FOLD],
    ['an epoch of other reducers', { shown: NEWER }, start('wrong', 0n, NEWER)],
    ['deleted ops', { floor: 5n }, refuse('ops_removed')],
  ],
  erasure: [
    ['its beginning', { floor: 5n }, start('erasure', 5n)],
    ['newer reducers', { shown: NEWER, floor: 5n }, start('erasure', 5n)],
    ['a build with erased ops', { build: OURS, floor: 5n }, abandon('ops_removed')],
    ['its build lacks later ops', { build: mark({ erased: 5n, through: 5n }), floor: 5n }, { kind: 'continue' }],
    ['its build is complete', { build: ERASED, floor: 5n }, switchAfter()],
    ['its end', { shown: ERASED, floor: 5n }, FOLD],
  ],
};

describe.each(Object.keys(CASES) as EpochFacts['reason'][])('the step for the reason %s', (reason) => {
  it.each(CASES[reason])('FLD-7: %s', (_, facts, step) => {
    const usual = { stream: S, shown: OURS, build: null, wanted, floor: 0n, reason };
    expect(nextEpochStep({ ...usual, ...facts })).toMatchObject(step);
  });
});

test('an epoch is outdated if this worker would rebuild it or remove a kind from it', () => {
  expect([OLDER, OURS, NEWER].map((shown) => isOutdated(S, shown, wanted))).toEqual([true, false, false]);
  expect(isOutdated(S, OURS, removing())).toBe(true);
});
