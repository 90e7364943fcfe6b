import { FoldOperator } from '../operator/fold-operator.ts';
import { eventReducer } from '../reducers/event-reducer.ts';
import { TableMarks } from '../read/table-marks.ts';
import { ACCOUNT, ProjectionRig } from '../testing/projections.ts';
import { Rig } from '../testing/rig.ts';
import { MemoryTables, PER_CUSTOMER, bodyOfRides, replacing, rest, ride, shownTotals } from '../testing/totals.ts';

const S = '0.events';

/** Rides 1 and 2 are erased from the log alone, and ride 3 follows. */
async function erased({ isFolded = true, erasure = {}, followed = 0n }) {
  const [rig, tables] = [new Rig(), new MemoryTables().set(S, 1, PER_CUSTOMER)];
  await ride(rig, S, 1, 2);
  if (isFolded) await rest(rig.worker({ tables }));
  await rig.opStore.erase(S);
  await ride(rig, S, 3);
  const timelines = {
    base: 1n,
    refresh: async () => {},
    jumps: async () => [],
    erasure: async () => ({ erasedThrough: 2n, ...erasure }),
    followedErasures: async () => [followed],
  };
  const worker = rig.worker({ tables, timelines });
  await worker.look(S).then(() => rest(worker));
  const read = async () => [
    (await shownTotals(rig.views, S)).Bo,
    await worker.notices.warningOf(await TableMarks.read(rig.views, [S]), PER_CUSTOMER.name, [], false),
  ];
  const { opStore, views, time: clock } = rig;
  const operator = new FoldOperator({ opStore, views, worker, timelines, reducers: [eventReducer], clock });
  return { rig, worker, operator, timelines, read };
}

const WARNING = expect.stringMatching(/up to seq 2, which were erased .* tidemark erase 0.events --documents-only$/);

test('ERA-1: a total that counts erased events warns until they are removed, and keeps the later ones', async () => {
  const { worker, operator, read } = await erased({});
  expect(await read()).toEqual([bodyOfRides([1, 2, 3]), WARNING]);
  expect(worker.notices.warnings()).toEqual([WARNING]);
  expect((await operator.streams(null, 9)).streams).toMatchObject([{ keeps_erased: true }]);
  await operator.erase(S, 'last').then(() => rest(worker));
  expect(await read()).toEqual([bodyOfRides([3]), null]);
  expect(worker.notices.warnings()).toEqual([]);
  expect((await operator.streams(null, 9)).streams[0]).not.toHaveProperty('keeps_erased');
});

function timelinesOf({ opStore }: Rig) {
  const followedErasures = async (streams: readonly string[]) =>
    (await opStore.ends(streams)).map(({ erasedThrough }) => erasedThrough);
  return { base: 0n, refresh: async () => {}, jumps: async () => [], followedErasures };
}

test('ERA-1: events that come right after an erasure are not added to the erased states and totals', async () => {
  const rig = new ProjectionRig();
  const { worker, read } = rig.deploy({ projections: [ACCOUNT] }, 'a', { timelines: timelinesOf(rig) });
  await rig.post('a1 a2');
  await worker.tick();
  await rig.opStore.erase(S);
  await rig.post('a3');
  for (let turn = 0; turn < 3; turn++) await worker.tick();
  expect([await read('account', 'a'), await rig.countedEvents()]).toEqual(['3', 1]);
});

test('FLD-7: a worker that follows an erasure after another brings no older totals back', async () => {
  const rig = new Rig();
  const timelines = timelinesOf(rig);
  const newer = rig.worker({ tables: new MemoryTables().set(S, 2, PER_CUSTOMER), timelines });
  const startBuild: typeof rig.views.startBuild = async (...args) => {
    await newer.look(S).then(() => rest(newer));
    return rig.views.startBuild(...args);
  };
  const views = replacing(rig.views, { startBuild });
  const older = rig.worker({ tables: new MemoryTables().set(S, 1, PER_CUSTOMER), timelines, views });
  await ride(rig, S, 1, 2);
  await rest(older);
  await rig.opStore.erase(S);
  await older.look(S).then(() => rest(older));
  expect(await rig.views.mark(S)).toMatchObject({ epoch: 2, revisions: { totals: { revision: 2 } } });
  expect(await rig.views.build(S)).toBeNull();
});

test('ERA-1: a sweep follows the erasure of a stream that had a turn just before, and reads no other floor', async () => {
  const [rig, tables] = [new Rig(), new MemoryTables().set(S, 1, PER_CUSTOMER)];
  const worker = rig.worker({ tables, timelines: timelinesOf(rig) });
  for (const stream of [S, '0.other']) await ride(rig, stream, 1, 2);
  await rest(worker);
  await rig.opStore.erase(S);
  const floor = jest.spyOn(rig.opStore, 'floor');
  worker.sweepNow();
  await rest(worker);
  expect(await shownTotals(rig.views, S)).toEqual({});
  expect(floor).not.toHaveBeenCalledWith('0.other');
  expect(await rig.views.dropEpochs(S, 100)).toBe(0);
});

test('ERA-2: no worker follows an erasure once later ops are deleted too, and the list of streams says so', async () => {
  const { rig, operator } = await erased({ followed: 1n });
  expect((await shownTotals(rig.views, S)).Bo).toEqual(bodyOfRides([1, 2, 3]));
  expect((await operator.streams(null, 9)).streams).toMatchObject([{ keeps_erased: true }]);
});

test('the total and its warning stay readable while the log is down', async () => {
  const { rig, read } = await erased({});
  await read();
  jest.spyOn(rig.opStore, 'floor').mockRejectedValue(new Error('down'));
  expect(await read()).toEqual([bodyOfRides([1, 2, 3]), WARNING]);
});

test.each([
  ['ERA-1: an erasure that workers follow', { followed: 2n }, [3]],
  ['new views of an erased stream', { isFolded: false }, [3]],
  ['ops that retention has deleted', { erasure: { erasedThrough: 0n } }, [1, 2, 3]],
])('%s: the total is right, without a warning', async (_, given, rides) => {
  expect(await (await erased(given)).read()).toEqual([bodyOfRides(rides), null]);
});

test('a watermark that has only crossed the jump of a restore has passed no op', async () => {
  const { rig, worker, timelines } = await erased({ isFolded: false });
  const mark = (await rig.views.mark(S))!;
  expect(await worker.notices.hasOps(new TableMarks([S], [mark]))).toBe(true);
  Object.assign(timelines, { jumps: async () => [[3n, 3n]] });
  expect(await worker.notices.hasOps(new TableMarks([S], [mark]))).toBe(false);
});

test('once later ops are deleted too, the refusal says what a full erasure would cost', async () => {
  const { operator } = await erased({ erasure: { erasedThrough: 1n } });
  await expect(operator.erase(S, 'last')).rejects.toThrow(/seq 2, not 1; .* all later events/);
});
