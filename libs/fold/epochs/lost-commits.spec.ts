import type { Gap } from '@tidemark/op-store';
import type { QueryWarning } from '@tidemark/wire';
import { TableMarks } from '../read/table-marks.ts';
import { Rig } from '../testing/rig.ts';
import { bodyOfRides, MemoryTables, PER_CUSTOMER, rest, ride, shownTotals } from '../testing/totals.ts';
import type { FoldWorker } from '../worker/fold-worker.ts';

const STREAM = '0.events';
const BASE = 1000n;
const UNREPAIRED = [{ message: expect.stringMatching(/seqs 3 to 4,.*restore --in-place/) }];

/** A view of the rides 1 to 4, beside a log that has only the `kept` ones. */
async function afterLoss(kept = [1, 2], tables = new MemoryTables().set(STREAM, 1, PER_CUSTOMER)) {
  const original = new Rig();
  await ride(original, STREAM, 1, 2, 3, 4);
  await rest(original.worker({ tables }));
  const { views } = original;
  const rig = new Rig();
  if (kept.length > 0) await ride(rig, STREAM, ...kept);
  const jumps: Gap[] = [];
  const timelines = {
    base: 0n,
    async refresh(): Promise<void> {},
    jumps: async (_: string, after: bigint) => jumps.filter(([, to]) => to > after),
  };
  const start = async (): Promise<FoldWorker> => {
    const worker = rig.worker({ views, tables, timelines });
    worker.sweepNow();
    await rest(worker);
    return worker;
  };
  const problems = async (): Promise<QueryWarning[]> =>
    (await start()).notices.findProblems(await TableMarks.read(views, [STREAM]));
  const beginTimeline = async (): Promise<void> => {
    jumps.push([(await rig.opStore.head(STREAM)) + 1n, BASE]);
    timelines.base = BASE;
    rig.opStore.givenHeads.set(STREAM, BASE);
    rig.opStore.burnedThrough = async (_, after) => (after < BASE ? BASE : after);
  };
  return { rig, views, tables, timelines, start, problems, beginTimeline };
}

test('LIF-28: the warning outlasts new ops and restarts, and ends with the rebuild after a timeline', async () => {
  const { rig, views, problems, beginTimeline } = await afterLoss();
  expect(await problems()).toEqual(UNREPAIRED);
  await ride(rig, STREAM, 5, 6, 7);
  expect(await problems()).toEqual(UNREPAIRED);
  await beginTimeline();
  expect(await problems()).toEqual([]);
  expect(Object.values(await shownTotals(views, STREAM))).toEqual([bodyOfRides([1, 2, 5, 6, 7])]);
});

test('LIF-28: a rebuild without a timeline keeps the warning', async () => {
  const { rig, views, tables, start, problems, beginTimeline } = await afterLoss();
  await start();
  await ride(rig, STREAM, 5, 6, 7);
  tables.set(STREAM, 2, PER_CUSTOMER, { ...PER_CUSTOMER, name: 'other' });
  expect(await problems()).toEqual(UNREPAIRED);
  expect((await views.mark(STREAM))?.epoch).toBe(2);
  await beginTimeline();
  expect(await problems()).toEqual([]);
});

test('LIF-28: a view that cannot be rebuilt names its loss, which can be accepted after a timeline', async () => {
  const { rig, problems, beginTimeline } = await afterLoss();
  rig.opStore.floor = async () => 1n;
  expect(await problems()).toEqual(UNREPAIRED);
  await ride(rig, STREAM, 5, 6, 7);
  await beginTimeline();
  expect(await problems()).toEqual([
    { cause: 'lost-ops', count: 2n, message: expect.stringContaining('up to 2 events') },
  ]);
});

test('LIF-28: a stream without totals warns its readers and operators', async () => {
  const { rig, views, start } = await afterLoss([1, 2], new MemoryTables());
  await start();
  await ride(rig, STREAM, 5, 6, 7);
  const { notices } = await start();
  expect(notices.warnings()).toEqual([expect.stringContaining('seqs 3 to 4')]);
  expect(await notices.warningOf(await TableMarks.read(views, [STREAM]), 'events', [], false)).toContain('seqs 3 to 4');
});

test('an empty log may be a wrong setting, so the loss is noted only when the stream gets ops', async () => {
  const { rig, views, start } = await afterLoss([]);
  const worker = await start();
  expect((await views.mark(STREAM))?.notes?.lostCommits).toBeUndefined();
  await ride(rig, STREAM, 5, 6, 7, 8, 9);
  await rest(worker);
  expect((await views.mark(STREAM))?.notes?.lostCommits).toEqual({ from: 1n, to: 4n });
});

test('a mark in a timeline that the worker has not seen yet is no loss', async () => {
  const { timelines, problems } = await afterLoss();
  timelines.refresh = async () => void (timelines.base = 4n);
  expect(await problems()).toEqual([]);
});
