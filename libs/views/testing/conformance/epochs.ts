import { deepEqual, equal, ok } from 'node:assert/strict';
import type { ConformanceCase } from '@tidemark/kernel/testing';
import {
  EPOCH,
  REVISIONS,
  STREAM,
  type ViewsHarness,
  change,
  parkedOp,
  remove,
  show,
  startBuild,
  through,
  valueOf,
  version,
} from './harness.ts';
import { FIRST_EPOCH, NOTHING_FOLDED, type Views } from '../../port.ts';

/** Generations of a stream's rows, of which one is shown. */
export const epochCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title: 'LIF-14: writes and removes are found by the seqs of their ops, in their stream and epoch',
    kills: 'findsNoRows',
    async run({ open }) {
      const views = await open();
      const high = 2n ** 53n + 1n;
      await views.apply(STREAM, EPOCH, [
        change({ version: version({ seq: high }) }),
        remove('a', { id: 'z', seq: 9n }),
      ]);
      // These rows push the removal beyond the first page.
      const fillers = Array.from({ length: 2100 }, (_, at) =>
        change({ id: `filler-${at % 30}`, field: `field-${at}`, version: version({ seq: high + 1n }) }),
      );
      await views.apply(STREAM, EPOCH, fillers);
      const has = async (from: bigint, to: bigint, stream = STREAM, epoch = EPOCH) => {
        let page = await views.searchRows(stream, epoch, [{ from, to }], null);
        while (page.kind === 'more') page = await views.searchRows(stream, epoch, [{ from, to }], page.next);
        return page.kind === 'found';
      };
      deepEqual([await has(9n, 9n), await has(high, high)], [true, true]);
      deepEqual([await has(1n, 8n), await has(10n, high - 1n)], [false, false]);
      deepEqual([await has(1n, high, 'other'), await has(1n, high, STREAM, 2)], [false, false]);
    },
  },
  {
    title: 'ERA-1: a build after an erasure begins at its seq, and its mark says so',
    kills: 'buildsErasedOps',
    async run({ open }) {
      const views = await open();
      const erasedThrough = 2n ** 53n + 1n;
      const started = await views.startBuild(STREAM, REVISIONS, erasedThrough);
      const build = await views.build(STREAM);
      deepEqual(build, started);
      deepEqual([build?.watermark, build?.notes?.erasedThrough], [through(erasedThrough), erasedThrough]);
    },
  },
  {
    title: 'TOT-4: a kind is deleted in bounded steps, and other kinds, epochs and streams keep their rows',
    kills: 'dropsKindAtOnce',
    async run({ open }) {
      const views = await open();
      const ids = ['1', '2', 'x#y', 'é', '😀'];
      const places: [string, number, string][] = [
        [STREAM, EPOCH, 'a'],
        [STREAM, EPOCH, 'a#b'],
        [STREAM, EPOCH, 'ab'],
        [STREAM, 2, 'a'],
        ['other', EPOCH, 'a'],
      ];
      for (const [stream, epoch, kind] of places)
        await views.apply(
          stream,
          epoch,
          ids.map((id) => change({ kind, id })),
        );
      for (const place of places) {
        let steps = 0;
        let from = await views.dropKind(...place, '', 2);
        for (; from !== null && steps < ids.length; steps++) from = await views.dropKind(...place, from, 2);
        deepEqual([place, steps, await views.dropKind(...place, '', 2)], [place, 3, null]);
      }
    },
  },
  {
    title: 'LIF-17: each kind of a stream and epoch is listed once',
    kills: 'findsNoKinds',
    async run({ open }) {
      const views = await open();
      const kinds = ['', 'a', 'a b', 'a#b', 'a$', 'a%23', 'é'];
      await views.apply(
        STREAM,
        EPOCH,
        kinds.flatMap((kind) => [change({ kind }), change({ kind, id: 'x#y' })]),
      );
      deepEqual((await views.kinds(STREAM, EPOCH)).toSorted().join(), kinds.join());
      deepEqual([...(await views.kinds('other', EPOCH)), ...(await views.kinds(STREAM, 2))], []);
    },
  },
  {
    title: 'FLD-7: rows of a stream without a mark are not shown until a mark names their epoch',
    kills: 'showsUnmarkedRows',
    async run({ open }) {
      const views = await open();
      await views.apply(STREAM, EPOCH, [change({ value: '1' })]);
      equal(await views.document(STREAM, 'events', 'e1'), null);
      deepEqual(await views.documents(STREAM, 'events', null, 10), { documents: [], next: null });
      await show(views);
      equal(await valueOf(views), '1');
    },
  },
  {
    title: 'FLD-7: a document is read from the shown epoch, not from the newest rows',
    kills: 'readsTheNewestRows',
    async run({ open }) {
      const views = await open();
      await views.apply(STREAM, EPOCH, [change({ value: '1' })]);
      await show(views);
      const build = await startBuild(views);
      await views.apply(STREAM, build, [change({ id: 'e2' }), change({ value: '2' })]);
      equal(await valueOf(views), '1');
      equal(await views.document(STREAM, 'events', 'e2'), null);
    },
  },
  {
    title: 'FLD-7: a list holds only documents of the shown epoch',
    kills: 'listsEveryEpoch',
    async run({ open }) {
      const views = await open();
      await views.apply(STREAM, EPOCH, [change({ id: 'a' })]);
      await show(views);
      await views.apply(STREAM, await startBuild(views), [change({ id: 'b' })]);
      const page = await views.documents(STREAM, 'events', null, 10);
      deepEqual(
        page.documents.map((document) => document.id),
        ['a'],
      );
    },
  },
  {
    title: 'FLD-7: a write competes only with writes of its own epoch',
    kills: 'competesAcrossEpochs',
    async run({ open }) {
      const views = await open();
      await views.apply(STREAM, EPOCH, [change({ value: '"old"', version: version({ lamport: 9n }) })]);
      await show(views);
      const build = await startBuild(views);
      await views.apply(STREAM, build, [change({ value: '"new"', version: version({ lamport: 1n }) })]);
      await views.switchTo(STREAM, build);
      equal(await valueOf(views), '"new"');
    },
  },
  {
    title: 'FLD-7: after a switch every worker reads the complete build',
    kills: 'switchesForItselfAlone',
    async run({ open }) {
      const [one, two] = [await open(), await open()];
      await one.apply(STREAM, EPOCH, [change({ id: 'a' }), change({ id: 'b' })]);
      await show(one);
      const build = await startBuild(one);
      await one.apply(STREAM, build, [change({ id: 'b' }), change({ id: 'c' })]);
      equal(await one.switchTo(STREAM, build), 'switched');
      for (const views of [one, two]) {
        const { documents } = await views.documents(STREAM, 'events', null, 10);
        deepEqual(
          documents.map(({ id }) => id),
          ['b', 'c'],
        );
        deepEqual((await views.mark(STREAM))?.revisions, REVISIONS);
        equal(await views.build(STREAM), null);
      }
    },
  },
];

/** The mark of a build, and the switch to it. */
export const buildCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title: 'FLD-7: a build starts with nothing folded, in a new epoch, and does not change the shown mark',
    kills: 'copiesTheShownMark',
    async run({ open }) {
      const [one, two] = [await open(), await open()];
      await showThrough(one, 5n);
      const shown = await one.mark(STREAM);
      equal(await one.build(STREAM), null);
      const revisions = { reducers: new Map([['event', 1]]), totals: null };
      const started = await one.startBuild(STREAM, revisions);
      deepEqual(started, { watermark: NOTHING_FOLDED, epoch: 2, version: 1, revisions });
      deepEqual(await two.build(STREAM), started);
      deepEqual(await two.mark(STREAM), shown);
    },
  },
  {
    title: 'FLD-7: a second build cannot start, and does not change the first',
    kills: 'restartsBuilds',
    async run({ open }) {
      const [one, two] = [await open(), await open()];
      await show(one);
      const build = await startBuild(one);
      await one.saveMark(STREAM, build, through(3n), 1, REVISIONS);
      equal(await two.startBuild(STREAM, { reducers: new Map([['event', 7]]), totals: null }), 'conflict');
      equal((await two.build(STREAM))?.watermark.foldedThrough, 3n);
    },
  },
  {
    title: 'FLD-7: of many workers that start a build at the same time, one succeeds',
    async run({ open }) {
      const workers = [await open(), await open(), await open(), await open()];
      await show(workers[0]!);
      const outcomes = await Promise.all(workers.map((views) => views.startBuild(STREAM, REVISIONS)));
      equal(outcomes.filter((outcome) => outcome !== 'conflict').length, 1);
      deepEqual(
        outcomes.find((outcome) => outcome !== 'conflict'),
        await workers[0]!.build(STREAM),
      );
    },
  },
  {
    title: "FLD-7: a build's mark is saved over its own version, and the shown one over its own",
    kills: 'sharesOneVersion',
    async run({ open }) {
      const views = await open();
      await showThrough(views, 5n);
      await views.saveMark(STREAM, EPOCH, through(6n), 1, REVISIONS);
      const build = await startBuild(views);
      equal(await views.saveMark(STREAM, build, through(1n), 2, REVISIONS), 'conflict');
      equal(await views.saveMark(STREAM, build, through(2n), 1, REVISIONS), 'saved');
      equal(await views.saveMark(STREAM, EPOCH, through(7n), 2, REVISIONS), 'saved');
      deepEqual(await folded(views), [7n, 2n]);
    },
  },
  {
    title: 'FLD-7: a build that is behind the shown mark is not shown',
    kills: 'switchesBehind',
    async run({ open }) {
      const views = await open();
      await showThrough(views, 5n);
      const build = await startBuild(views);
      await views.saveMark(STREAM, build, through(4n), 1, REVISIONS);
      equal(await views.switchTo(STREAM, build), 'conflict');
      deepEqual(await folded(views), [5n, 4n]);
      await views.saveMark(STREAM, build, through(5n), 2, REVISIONS);
      equal(await views.switchTo(STREAM, build), 'switched');
      deepEqual(await folded(views), [5n, undefined]);
    },
  },
  {
    title: 'FLD-7: an epoch that is not the build is not shown',
    kills: 'switchesToAnyEpoch',
    async run({ open }) {
      const views = await open();
      equal(await views.switchTo(STREAM, 2), 'conflict');
      await show(views);
      equal(await views.switchTo(STREAM, 2), 'conflict');
      equal(await views.switchTo(STREAM, (await startBuild(views)) + 1), 'conflict');
      equal((await views.mark(STREAM))?.epoch, EPOCH);
    },
  },
  {
    title: 'FLD-7: a repeated switch succeeds',
    kills: 'switchesOnce',
    async run({ open }) {
      const [one, two] = [await open(), await open()];
      await show(one);
      const build = await startBuild(one);
      equal(await one.switchTo(STREAM, build), 'switched');
      equal(await one.switchTo(STREAM, build), 'switched');
      equal(await two.switchTo(STREAM, build), 'switched');
    },
  },
  {
    title: 'FLD-5: after a switch the mark of the old epoch is gone, and every save of it a conflict',
    kills: 'keepsOldMarks',
    async run({ open }) {
      const views = await open();
      await showThrough(views, 5n);
      const build = await startBuild(views);
      await views.saveMark(STREAM, build, through(5n), 1, REVISIONS);
      await views.switchTo(STREAM, build);
      const shown = await views.mark(STREAM);
      for (const expected of [0, 1, 2, 3])
        equal(await views.saveMark(STREAM, EPOCH, through(9n), expected, REVISIONS), 'conflict');
      deepEqual([await views.mark(STREAM), await views.build(STREAM)], [shown, null]);
    },
  },
  {
    title: 'FLD-7: the mark of a build keeps its version when it is shown',
    kills: 'countsVersionsAnew',
    async run({ open }) {
      const views = await open();
      await show(views);
      const build = await startBuild(views);
      await views.saveMark(STREAM, build, through(1n), 1, REVISIONS);
      await views.switchTo(STREAM, build);
      equal((await views.mark(STREAM))?.version, 2);
      equal(await views.saveMark(STREAM, build, through(2n), 2, REVISIONS), 'saved');
    },
  },
  {
    title: 'FLD-7: an abandoned build is gone, its saves are conflicts, and another one can start',
    kills: 'abandonsNothing',
    alsoFails: ['reusesEpochs'],
    async run({ open }) {
      const views = await open();
      await show(views);
      const build = await startBuild(views);
      await views.abandonBuild(STREAM, build);
      await views.abandonBuild(STREAM, build);
      equal(await views.build(STREAM), null);
      equal(await views.saveMark(STREAM, build, through(1n), 1, REVISIONS), 'conflict');
      equal(await views.switchTo(STREAM, build), 'conflict');
      equal(await startBuild(views), build + 1);
    },
  },
  {
    title: 'FLD-5: abandoning an epoch does not affect a later build or the shown epoch',
    kills: 'abandonsAnyBuild',
    async run({ open }) {
      const views = await open();
      await show(views);
      const build = await startBuild(views);
      await views.abandonBuild(STREAM, build - 1);
      await views.abandonBuild(STREAM, build + 1);
      equal((await views.build(STREAM))?.epoch, build);
      equal((await views.mark(STREAM))?.epoch, EPOCH);
    },
  },
  {
    title: 'FLD-5: the number of an epoch is never used again, abandoned, dropped or replaced',
    kills: 'reusesEpochs',
    alsoFails: ['abandonsNothing'],
    async run({ open }) {
      const views = await open();
      await show(views);
      const epochs = [EPOCH];
      for (const end of ['abandon', 'abandon', 'switch', 'switch', 'abandon'] as const) {
        const build = await startBuild(views);
        epochs.push(build);
        if (end === 'abandon') await views.abandonBuild(STREAM, build);
        else await views.switchTo(STREAM, build);
        await views.dropEpochs(STREAM, 100);
      }
      deepEqual(epochs, [1, 2, 3, 4, 5, 6]);
    },
  },
  {
    title: 'FLD-7: a stream without a shown epoch is never built in the first epoch, and can be shown by either',
    kills: 'buildsTheFirstEpoch',
    async run({ open }) {
      const views = await open();
      equal(await startBuild(views), FIRST_EPOCH + 1);
      await show(views);
      equal((await views.mark(STREAM))?.epoch, FIRST_EPOCH);
      equal((await views.build(STREAM))?.epoch, FIRST_EPOCH + 1);
      await startBuild(views, 'other');
      equal(await views.switchTo('other', FIRST_EPOCH + 1), 'switched');
      equal(await views.saveMark('other', FIRST_EPOCH, through(1n), 0, REVISIONS), 'conflict');
    },
  },
];

async function showThrough(views: Views, foldedThrough: bigint): Promise<void> {
  equal(await views.saveMark(STREAM, EPOCH, through(foldedThrough), 0, REVISIONS), 'saved');
}

/** Prefixes of the shown mark and of the build. */
async function folded(views: Views): Promise<(bigint | undefined)[]> {
  const marks = [await views.mark(STREAM), await views.build(STREAM)];
  return marks.map((mark) => mark?.watermark.foldedThrough);
}

/** Deleting the rows of retired epochs. */
export const leftEpochCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title: 'FLD-7: rows and parked ops of a retired epoch are deleted',
    kills: 'dropsNothing',
    async run({ open }) {
      const views = await open();
      await leaveAnEpoch(views);
      await views.dropEpochs(STREAM, 100);
      deepEqual(await views.parked(STREAM, EPOCH, 0n, 10), []);
      equal(await views.dropEpochs(STREAM, 100), 0);
    },
  },
  {
    title: 'FLD-7: a drop deletes at most about `limit` rows, and returns how many until none are left',
    kills: 'dropsAllAtOnce',
    alsoFails: ['dropsNothing'],
    async run({ open }) {
      const views = await open();
      await leaveAnEpoch(views);
      const counts: number[] = [];
      do counts.push(await views.dropEpochs(STREAM, 2));
      while (counts.at(-1)! > 0 && counts.length < 10);
      equal(counts.at(-1), 0);
      ok(counts.length > 2 && counts.every((count) => count <= 2), String(counts));
    },
  },
  {
    title: 'FLD-7: a drop keeps the shown epoch',
    kills: 'dropsTheShown',
    async run({ open }) {
      const views = await open();
      await leaveAnEpoch(views);
      await views.dropEpochs(STREAM, 100);
      equal(await valueOf(views), '"new"');
    },
  },
  {
    title: 'FLD-7: a drop keeps the build and its parked ops',
    kills: 'dropsTheBuild',
    async run({ open }) {
      const views = await open();
      await leaveAnEpoch(views);
      const build = await startBuild(views);
      await views.apply(STREAM, build, [change({ value: '"built"' })]);
      await views.park(STREAM, build, parkedOp(1n));
      await views.dropEpochs(STREAM, 100);
      equal((await views.parked(STREAM, build, 0n, 10)).length, 1);
      await views.switchTo(STREAM, build);
      equal(await valueOf(views), '"built"');
    },
  },
  {
    title: 'FLD-7: a drop keeps the first epoch of a stream without a shown epoch',
    kills: 'dropsTheUnshown',
    async run({ open }) {
      const views = await open();
      await views.apply(STREAM, EPOCH, [change({ value: '1' })]);
      equal(await views.dropEpochs(STREAM, 100), 0);
      const build = await startBuild(views);
      equal(await views.dropEpochs(STREAM, 100), 0);
      await views.abandonBuild(STREAM, build);
      await views.dropEpochs(STREAM, 100);
      await show(views);
      equal(await valueOf(views), '1');
    },
  },
  {
    title: 'FLD-5: what a worker writes into a dropped epoch is never shown, and dropped again',
    kills: 'dropsOnce',
    alsoFails: ['dropsNothing', 'dropsTheShown'],
    async run({ open }) {
      const views = await open();
      await leaveAnEpoch(views);
      while ((await views.dropEpochs(STREAM, 100)) > 0);
      await views.apply(STREAM, EPOCH, [change({ value: '"late"' })]);
      equal(await valueOf(views), '"new"');
      equal(await views.dropEpochs(STREAM, 100), 1);
    },
  },
  {
    title: 'FLD-7: a drop does not affect other streams',
    kills: 'dropsOfEveryStream',
    async run({ open }) {
      const views = await open();
      await leaveAnEpoch(views);
      await views.apply('other', EPOCH, [change({ value: '1' })]);
      await show(views, 'other');
      await views.dropEpochs(STREAM, 100);
      equal(await valueOf(views, 'e1', 'body', 'other'), '1');
    },
  },
];

/** Five documents and a parked op of the first epoch, then one document in the next, which is shown. */
async function leaveAnEpoch(views: Views): Promise<void> {
  await show(views);
  const ids = ['e1', 'e2', 'e3', 'e4', 'e5'];
  await views.apply(
    STREAM,
    EPOCH,
    ids.map((id) => change({ id, value: '"old"' })),
  );
  await views.park(STREAM, EPOCH, parkedOp(6n));
  const build = await startBuild(views);
  await views.apply(STREAM, build, [change({ value: '"new"' })]);
  equal(await views.switchTo(STREAM, build), 'switched');
}
