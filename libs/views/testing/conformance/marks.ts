import { deepEqual, equal } from 'node:assert/strict';
import type { ConformanceCase } from '@tidemark/kernel/testing';
import {
  EPOCH,
  REVISIONS,
  STREAM,
  type ViewsHarness,
  change,
  parkedOp,
  show,
  startBuild,
  through,
  valueOf,
  version,
} from './harness.ts';
import {
  type MarkNotes,
  NOTHING_FOLDED,
  type ParkedOp,
  type Revisions,
  type Views,
  type WatermarkState,
} from '../../port.ts';

const save = (views: Views, foldedThrough: bigint, expectedVersion: number, stream = STREAM) =>
  views.saveMark(stream, EPOCH, through(foldedThrough), expectedVersion, REVISIONS);

/** Marks: compare-and-set, exact, one per stream and epoch. */
export const markCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title: 'FLD-5: a stream that was never folded has no mark',
    kills: 'inventsMarks',
    async run({ open }) {
      equal(await (await open()).mark(STREAM), null);
    },
  },
  {
    title: 'FLD-5: of two workers that both save a first mark, the second gets a conflict',
    kills: 'firstSaveAlwaysWins',
    async run({ open }) {
      const [one, two] = [await open(), await open()];
      equal(await save(one, 1n, 0), 'saved');
      equal(await save(two, 2n, 0), 'conflict');
    },
  },
  {
    title: 'FLD-5: a save that expects an older or a later version than the stored one is a conflict',
    kills: 'acceptsOutdatedVersions',
    async run({ open }) {
      const views = await open();
      for (const seq of [1n, 2n, 3n]) await saveNext(views, through(seq));
      const stored = (await views.mark(STREAM))!.version;
      equal(await save(views, 4n, stored - 1), 'conflict');
      equal(await save(views, 4n, stored + 1), 'conflict');
      equal(await save(views, 4n, stored), 'saved');
    },
  },
  {
    title: 'FLD-5: a save that expects a mark where none is stored is a conflict',
    kills: 'savesWithoutAMark',
    async run({ open }) {
      equal(await save(await open(), 1n, 1), 'conflict');
    },
  },
  {
    title: 'FLD-7: the first mark of a stream must belong to the first epoch',
    kills: 'opensAnyEpoch',
    async run({ open }) {
      const views = await open();
      equal(await views.saveMark(STREAM, 2, through(1n), 0, REVISIONS), 'conflict');
      equal(await views.mark(STREAM), null);
      equal(await save(views, 1n, 0), 'saved');
    },
  },
  {
    title: 'FLD-5: a save into an epoch that is neither shown nor built is a conflict, whatever its version',
    kills: 'epochUnchecked',
    async run({ open }) {
      const views = await open();
      await saveNext(views, through(1n));
      equal(await views.saveMark(STREAM, EPOCH + 1, through(9n), 1, REVISIONS), 'conflict');
      equal((await views.mark(STREAM))?.watermark.foldedThrough, 1n);
    },
  },
  {
    title: 'FLD-5: a save that returns conflict writes nothing',
    kills: 'writesOnConflict',
    async run({ open }) {
      const views = await open();
      for (const seq of [1n, 2n]) await saveNext(views, through(seq));
      const before = await views.mark(STREAM);
      if ((await save(views, 9n, before!.version - 1)) === 'conflict') deepEqual(await views.mark(STREAM), before);
    },
  },
  {
    title: 'FLD-5: each save raises the version by one, from 1',
    kills: 'skipsVersions',
    async run({ open }) {
      const views = await open();
      for (const expected of [1, 2, 3]) {
        await saveNext(views, through(1n));
        equal((await views.mark(STREAM))?.version, expected);
      }
    },
  },
  {
    title: 'FLD-5: a worker sees the mark that another worker saved',
    kills: 'remembersMarks',
    async run({ open }) {
      const [one, two] = [await open(), await open()];
      await saveNext(one, through(1n));
      await one.mark(STREAM);
      await two.mark(STREAM);
      await saveNext(one, through(2n));
      equal((await two.mark(STREAM))?.watermark.foldedThrough, 2n);
    },
  },
  {
    title: 'FLD-5: of many workers that save over one version at the same time, one succeeds',
    alsoFails: ['firstSaveAlwaysWins', 'acceptsOutdatedVersions'],
    async run({ open }) {
      const workers = [await open(), await open(), await open(), await open()];
      for (const expected of [0, 1, 2]) {
        const outcomes = await Promise.all(workers.map((views, at) => save(views, BigInt(at), expected)));
        deepEqual(outcomes.sort(), ['conflict', 'conflict', 'conflict', 'saved']);
      }
    },
  },
  {
    title: 'FLD-5: a worker sees the rows that another worker applied, and competes with them',
    async run({ open }) {
      const [one, two] = [await open(), await open()];
      await show(one);
      await one.apply(STREAM, EPOCH, [change({ value: '2', version: version({ lamport: 2n }) })]);
      equal(await valueOf(two), '2');
      await two.apply(STREAM, EPOCH, [change({ value: '1', version: version({ lamport: 1n }) })]);
      equal(await valueOf(one), '2');
    },
  },
  {
    title: 'FLD-1: every stream has its own mark',
    kills: 'foldsCaseOfStreams',
    async run({ open }) {
      const views = await open();
      for (const [stream, seq] of [
        ['a', 2n],
        ['A', 3n],
        ['a#1', 4n],
        ['.streams', 5n],
        ['.mark', 6n],
      ] as const) {
        equal(await save(views, seq, 0, stream), 'saved');
      }
      equal((await views.mark('a'))?.watermark.foldedThrough, 2n);
    },
  },
  {
    title: 'FLD-1: prefix, ranges, holes and floor come back exactly, up to 2^63 - 1',
    kills: 'keepsSeqsAsDoubles',
    async run({ open }) {
      const top = 2n ** 63n - 1n;
      const watermark: WatermarkState = {
        foldedThrough: 9_007_199_254_740_993n,
        ahead: [
          { from: 9_007_199_254_740_995n, to: 9_007_199_254_740_995n },
          { from: top - 1n, to: top },
        ],
        holes: [
          { from: 9_007_199_254_740_994n, to: 9_007_199_254_740_994n, firstSeenMs: 5 },
          { from: 9_007_199_254_740_996n, to: top - 2n, firstSeenMs: 5 },
        ],
        skipped: [],
        floor: 9_007_199_254_740_993n,
      };
      const views = await open();
      await saveNext(views, watermark);
      deepEqual((await views.mark(STREAM))?.watermark, watermark);
    },
  },
  {
    title: 'FLD-2: a hole keeps the time when it was first seen, to the millisecond',
    kills: 'forgetsFirstSight',
    async run({ open }) {
      const views = await open();
      const holes = [{ from: 2n, to: 3n, firstSeenMs: 1_790_000_000_123 }];
      await saveNext(views, { ...through(1n), ahead: [{ from: 4n, to: 4n }], holes });
      deepEqual((await views.mark(STREAM))?.watermark.holes, holes);
    },
  },
  {
    title: 'FLD-2: skipped ranges stay listed',
    kills: 'forgetsSkipped',
    async run({ open }) {
      const views = await open();
      const skipped = [
        { from: 1n, to: 1n },
        { from: 2n ** 53n + 1n, to: 2n ** 63n - 1n },
      ];
      await saveNext(views, { ...NOTHING_FOLDED, skipped });
      deepEqual((await views.mark(STREAM))?.watermark.skipped, skipped);
    },
  },
  {
    title: 'FLD-7: a mark keeps the revision of each domain',
    kills: 'forgetsRevisions',
    async run({ open }) {
      const views = await open();
      const reducers = new Map([
        ['event', 0],
        ['', 1],
        ['__proto__', 2],
        ['😀', 3],
        ['\uffff', 4_294_967_296],
      ]);
      const revisions: Revisions = {
        reducers,
        totals: { definition: '(totals 2) {}', revision: 3, removed: ['a', 'b'] },
      };
      await views.saveMark(STREAM, EPOCH, NOTHING_FOLDED, 0, revisions);
      deepEqual((await views.mark(STREAM))!.revisions, revisions);
    },
  },
  {
    title: 'FLD-1: a mark keeps its notes, and has none if it was saved without them',
    kills: 'forgetsNotes',
    async run({ open }) {
      const views = await open();
      const notes: MarkNotes = {
        notFolded: new Map([
          ['todo', 6],
          ['\0"😀', 4_294_967_296],
        ]),
        declared: new Map([['event', 'a1b2']]),
        late: { count: 1000, seqs: [2n ** 53n + 1n, 7n] },
        needsRebuild: true,
        isOnlyLate: true,
        uncounted: [{ from: 5n, to: 2n ** 53n + 1n }],
        lastUnused: 2n ** 53n + 1n,
        jumps: [{ from: 7n, to: 2n ** 53n + 1n }],
        caughtUp: { through: 2n ** 53n + 1n, lacking: 2 },
        lostCommits: { from: 3n, to: 2n ** 53n + 1n },
        recordsLostFrom: 2n ** 53n + 1n,
        tellsVoids: true,
        voidsAt: 2n ** 53n + 1n,
        firstFailures: new Map([['order', '\u0001"😀']]),
      };
      await views.saveMark(STREAM, EPOCH, NOTHING_FOLDED, 0, REVISIONS, notes);
      deepEqual((await views.mark(STREAM))?.notes, notes);
      deepEqual((await views.mark(STREAM))?.revisions, REVISIONS);
      await saveNext(views, through(1n));
      equal((await views.mark(STREAM))?.notes, undefined);
    },
  },
];

async function saveNext(views: Views, watermark: WatermarkState): Promise<void> {
  const expectedVersion = (await views.mark(STREAM))?.version ?? 0;
  equal(await views.saveMark(STREAM, EPOCH, watermark, expectedVersion, REVISIONS), 'saved');
}

/** Marks of all streams. */
export const listingCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title: 'FLD-3: marks are listed by the UTF-8 bytes of their streams: U+1F600 after U+FFFF',
    kills: 'listsStreamsByUtf16',
    async run({ open }) {
      const views = await open();
      const streams = ['😀', '\uffff', 'b', 'B', 'a#b', 'a', '%'];
      for (const [at, stream] of streams.entries())
        await views.saveMark(stream, EPOCH, through(BigInt(at)), 0, REVISIONS);
      const listed = await views.marks(null, 100);
      deepEqual(
        listed.map(({ stream, mark }) => [stream, mark.watermark.foldedThrough]),
        ['%', 'B', 'a', 'a#b', 'b', '\uffff', '😀'].map((stream) => [stream, BigInt(streams.indexOf(stream))]),
      );
      deepEqual(listed[0]?.mark, await views.mark('%'));
    },
  },
  {
    title: 'FLD-3: a page of marks starts above `after`, which need not be a stream',
    kills: 'repeatsTheStream',
    async run({ open }) {
      const views = await open();
      await showAll(views, ['a', 'b', 'c']);
      deepEqual(await names(views, 'a', 10), ['b', 'c']);
      deepEqual(await names(views, 'aa', 10), ['b', 'c']);
      deepEqual(await names(views, 'c', 10), []);
    },
  },
  {
    title: 'FLD-3: a page of marks holds `limit` of them, and is shorter only at the end',
    kills: 'ignoresTheMarksLimit',
    async run({ open }) {
      const views = await open();
      await showAll(views, ['a', 'b', 'c', 'd', 'e']);
      deepEqual(await names(views, null, 2), ['a', 'b']);
      deepEqual(await names(views, 'b', 2), ['c', 'd']);
      deepEqual(await names(views, 'd', 2), ['e']);
    },
  },
  {
    title: 'FLD-7: the mark of each shown epoch is listed once, and no other',
    kills: 'listsBuilds',
    async run({ open }) {
      const views = await open();
      const built = await startBuild(views, 'a');
      await showAll(views, ['b', 'c']);
      await startBuild(views, 'b');
      deepEqual(await names(views, null, 10), ['b', 'c']);
      await views.switchTo('a', built);
      deepEqual(
        (await views.marks(null, 10)).map(({ stream, mark }) => [stream, mark.epoch]),
        [
          ['a', built],
          ['b', 1],
          ['c', 1],
        ],
      );
    },
  },
  {
    title: 'FLD-3: the marks of given streams come with their builds, and a stream without a mark is left out',
    kills: 'hidesBuilds',
    async run({ open }) {
      const views = await open();
      await showAll(views, ['a', 'b', 'c']);
      await startBuild(views, 'b');
      const found = await views.marksOf(['b', 'unknown', '\ud800', 'a']);
      deepEqual(
        new Map(found.map(({ stream, mark, build }) => [stream, [mark, build]])),
        new Map([
          ['a', [await views.mark('a'), null]],
          ['b', [await views.mark('b'), await views.build('b')]],
        ]),
      );
      deepEqual(await views.marksOf([]), []);
    },
  },
  {
    title: 'FLD-7: a listed mark tells of rows that a retired epoch has left',
    kills: 'hidesRetiredRows',
    async run({ open }) {
      const views = await open();
      await showAll(views, ['a', 'b']);
      await views.park('a', EPOCH, { seq: 1n, opId: 'x', reason: 'odd', parkedAtMs: 0, attempts: 1 });
      await views.switchTo('a', await startBuild(views, 'a'));
      deepEqual(
        (await views.marks(null, 10)).map(({ mayHaveRetiredRows }) => mayHaveRetiredRows),
        [true, false],
      );
    },
  },
  {
    title: 'FLD-6: the parked ops of many streams are counted, each up to a limit',
    kills: 'countsEveryParkedOp',
    async run({ open }) {
      const views = await open();
      await showAll(views, ['a', 'b', 'c']);
      const parked = { opId: 'x', reason: 'odd', parkedAtMs: 0, attempts: 1 };
      for (const seq of [1n, 2n, 3n]) await views.park('a', EPOCH, { ...parked, seq });
      await views.park('c', EPOCH, { ...parked, seq: 1n });
      deepEqual(await views.parkedCounts(await views.marks(null, 10), 2), [2, 0, 1]);
    },
  },
  {
    title: 'FLD-3: without a mark the list is empty',
    async run({ open }) {
      const views = await open();
      deepEqual(await views.marks(null, 10), []);
      await views.mark(STREAM);
      deepEqual(await views.marks(null, 10), []);
    },
  },
];

async function showAll(views: Views, streams: readonly string[]): Promise<void> {
  for (const stream of streams) await show(views, stream);
}

async function names(views: Views, after: string | null, limit: number): Promise<string[]> {
  return (await views.marks(after, limit)).map(({ stream }) => stream);
}

/** Ops that a mark passes unfolded. */
export const parkedCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title: 'FLD-6: a parked op is stored exactly, whatever its id and its reason contain',
    kills: 'namesUnreadableOps',
    async run({ open }) {
      const views = await open();
      const ops: ParkedOp[] = [
        { seq: 1n, opId: null, reason: '', parkedAtMs: 0, attempts: 0 },
        { seq: 2n, opId: '', reason: 'too large:\n"\0"\u2028😀', parkedAtMs: 1_790_000_000_123, attempts: 3 },
        { seq: 2n ** 63n - 1n, opId: 'a\0b#%', reason: "it's", parkedAtMs: 1, attempts: 1 },
      ];
      for (const op of ops) await views.park(STREAM, EPOCH, op);
      deepEqual(await views.parked(STREAM, EPOCH, 0n, 10), ops);
    },
  },
  {
    title: 'FLD-6: parked ops are sorted by their seqs as numbers',
    kills: 'sortsSeqsAsTexts',
    async run({ open }) {
      const views = await open();
      for (const seq of [10n, 9n, 100n, 2n ** 62n]) await views.park(STREAM, EPOCH, parkedOp(seq));
      deepEqual(await seqs(views, 0n, 10), [9n, 10n, 100n, 2n ** 62n]);
    },
  },
  {
    title: 'FLD-6: a page of parked ops starts above `after`',
    kills: 'repeatsTheParked',
    async run({ open }) {
      const views = await open();
      for (const seq of [1n, 2n, 3n]) await views.park(STREAM, EPOCH, parkedOp(seq));
      deepEqual(await seqs(views, 1n, 10), [2n, 3n]);
    },
  },
  {
    title: 'FLD-6: a page of parked ops holds `limit` of them at most',
    kills: 'ignoresTheParkedLimit',
    async run({ open }) {
      const views = await open();
      for (const seq of [1n, 2n, 3n]) await views.park(STREAM, EPOCH, parkedOp(seq));
      deepEqual(await seqs(views, 0n, 2), [1n, 2n]);
    },
  },
  {
    title: 'FLD-6: an op that is parked again exists once, with the latest reason',
    kills: 'keepsTheFirstParked',
    async run({ open }) {
      const views = await open();
      const again = parkedOp(1n, { attempts: 2, reason: 'still' });
      for (const op of [parkedOp(1n), again]) await views.park(STREAM, EPOCH, op);
      deepEqual(await views.parked(STREAM, EPOCH, 0n, 10), [again]);
    },
  },
  {
    title: 'FLD-6: unparking removes only that op, and is idempotent',
    kills: 'unparksEverything',
    async run({ open }) {
      const views = await open();
      for (const seq of [1n, 2n]) await views.park(STREAM, EPOCH, parkedOp(seq));
      await views.unpark(STREAM, EPOCH, 1n);
      await views.unpark(STREAM, EPOCH, 1n);
      deepEqual(await seqs(views, 0n, 10), [2n]);
    },
  },
  {
    title: 'FLD-6: every stream and every epoch has its own parked ops',
    kills: 'parksForEveryEpoch',
    async run({ open }) {
      const views = await open();
      await views.park(STREAM, EPOCH, parkedOp(1n));
      deepEqual(await views.parked(STREAM, EPOCH + 1, 0n, 10), []);
      deepEqual(await views.parked('other', EPOCH, 0n, 10), []);
      await views.unpark(STREAM, EPOCH + 1, 1n);
      deepEqual(await seqs(views, 0n, 10), [1n]);
    },
  },
];

async function seqs(views: Views, after: bigint, limit: number): Promise<bigint[]> {
  return (await views.parked(STREAM, EPOCH, after, limit)).map(({ seq }) => seq);
}
