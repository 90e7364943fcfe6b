import { MemoryViews } from '@tidemark/views/testing';
import { moveViews } from '../move/move-views.ts';
import { FoldOperator } from '../operator/fold-operator.ts';
import { readWatermark } from '../read/documents.ts';
import { eventReducer } from '../reducers/event-reducer.ts';
import { TABLE, TableRig } from '../testing/table-rig.ts';
import { PER_CUSTOMER, aTotal, replacing, rest } from '../testing/totals.ts';
import type { FoldWorker } from '../worker/fold-worker.ts';

const NAME = PER_CUSTOMER.name;
const CHANGED = aTotal(NAME, { by: ['fare'], sum: ['fare'] });
const ADDED = aTotal('added', { sum: ['fare'] });
const like = expect.stringContaining;

async function shownRevisions(rig: TableRig): Promise<(number | undefined)[]> {
  return (await rig.views.marksOf(rig.streams)).map(({ mark }) => mark.revisions.totals?.revision);
}

/** A worker with a waiting build never comes to rest. */
async function work(worker: FoldWorker): Promise<void> {
  for (let tick = 0; tick < 60; tick++) await worker.tick();
}

describe('a changed total of a split table', () => {
  async function changed(): Promise<TableRig> {
    const rig = await TableRig.create(2, PER_CUSTOMER);
    await rig.send(20, [TABLE]);
    await rig.finish();
    rig.change(2, [CHANGED]);
    return rig;
  }

  /** Deletes all that the fold had reported before the rebuild. */
  function deleteOps(rig: TableRig): void {
    for (const stream of rig.streams) rig.opStore.truncate(stream, stream === TABLE ? 22n : 2n);
  }

  const changeAgain = (rig: TableRig): void => rig.change(3, [aTotal(NAME, { sum: ['fare'] })]);

  test.each([
    ['nothing', [], [2]],
    ['a deletion', [deleteOps], [1, 2]],
    ['a deletion in one stream', [(rig: TableRig) => rig.opStore.truncate(TABLE, 22n)], [1, 2]],
    ['a reverted file', [(rig: TableRig) => rig.change(1, [PER_CUSTOMER])], [1, 2]],
    ['another change', [changeAgain], [3]],
    ['a deletion and another change', [deleteOps, changeAgain], [1, 2]],
  ])('FLD-7, PAR-4: is exact and alike in all streams after a stop at any write and %s', async (_, events, ends) => {
    const reached = new Set<number | undefined>();
    for (let nth = 1; ; nth++) {
      const rig = await changed();
      const thaw = await rig.freezeAt(nth);
      if (thaw === null) break;
      const hasSwitched = (await shownRevisions(rig)).includes(2);
      if (hasSwitched) {
        for (const { mark, build } of await rig.views.marksOf(rig.streams))
          expect((build ?? mark).notes?.caughtUp).toBeDefined();
      } else expect((await rig.query(NAME)).rows).toEqual([rig.exact]);
      for (const event of events) event(rig);
      for (const step of [() => rig.send(1), thaw]) {
        await step();
        await rig.finish();
        const [first, ...others] = await shownRevisions(rig);
        expect([nth, others]).toEqual([nth, [first, first]]);
        expect((await rig.query(NAME)).rows).toEqual([rig.exact]);
        expect((await readWatermark(rig.views, ...rig.streams)).build).toBeNull();
        reached.add(first);
      }
    }
    expect([...reached]).toEqual(ends);
  });

  test('FLD-7: is alike in all streams after a stop at any write, a deletion in one partition and an undo', async () => {
    for (let nth = 1; ; nth++) {
      const rig = await TableRig.create(2, PER_CUSTOMER);
      rig.change(2, [CHANGED]);
      const thaw = await rig.freezeAt(nth);
      if (thaw === null) return expect(nth).toBeGreaterThan(26);
      rig.opStore.truncate(rig.streams[1]!, 2n);
      rig.change(3, [PER_CUSTOMER]);
      await rig.send(1);
      await rig.finish();
      await thaw();
      await rig.finish();
      expect((await rig.query(NAME)).rows).toEqual([rig.exact]);
    }
  });

  describe('whose cancellation pauses until one stream has switched', () => {
    let rig: TableRig;

    beforeEach(async () => {
      rig = await changed();
      await rig.operator(rig.worker()).rebuild(TABLE);
      const switchTo = (stream: string, epoch: number) =>
        stream === TABLE ? rig.views.switchTo(stream, epoch) : Promise.reject(new Error('the views are down'));
      const worker = rig.worker({ views: replacing(rig.views, { switchTo }) });
      const views = replacing(rig.views, {
        async abandonBuild(stream, epoch) {
          if (stream === TABLE) await work(worker);
          await rig.views.abandonBuild(stream, epoch);
        },
      });
      const options = { opStore: rig.opStore, views, clock: rig.time, worker, reducers: [eventReducer] };
      await new FoldOperator(options).cancelRebuild(TABLE);
    });

    test('is finished in the other streams', async () => {
      expect(await shownRevisions(rig)).toEqual([2, 1, 1]);
      await rig.finish();
      expect(await rig.query(NAME)).toMatchObject({ rows: [rig.exact], warnings: [] });
    });

    test('QRY-7: names the revision to return to after a deletion in one stream', async () => {
      rig.opStore.truncate(rig.streams[1]!, 2n);
      await rig.finish();
      await expect(rig.query(NAME)).rejects.toThrow('since revision 1, and set "revision" to 3');
      rig.change(3, [PER_CUSTOMER]);
      await rig.finish();
      expect(await rig.query(NAME)).toMatchObject({ rows: [rig.exact], warnings: [] });
    });

    test('QRY-7: is repaired by an erasure after a deletion in all streams', async () => {
      deleteOps(rig);
      await rig.finish();
      await expect(rig.query(NAME)).rejects.toThrow(/neither can be rebuilt.*tidemark erase/);
      for (const stream of rig.streams) await rig.opStore.erase(stream);
      await rig.operator(rig.worker()).erase(TABLE, null);
      await rig.send(1);
      await rig.finish();
      expect(await rig.query(NAME)).toMatchObject({ rows: [{ count: 3 }], warnings: [] });
    });
  });

  test('FLD-7: finishes a switch that has begun, despite a further change or a cancellation', async () => {
    const rig = await changed();
    const failure = () => Promise.reject(new Error('the views are down'));
    const switchTo = (stream: string, epoch: number) =>
      stream === TABLE ? rig.views.switchTo(stream, epoch) : failure();
    await work(rig.worker({ views: replacing(rig.views, { switchTo }) }));
    expect(await shownRevisions(rig)).toEqual([2, 1, 1]);
    await expect(rig.query(NAME)).rejects.toMatchObject({ code: 'deadline' });
    await expect(rig.operator(rig.worker()).cancelRebuild(TABLE)).rejects.toThrow('its streams are switching');
    changeAgain(rig);
    await work(rig.worker({ views: replacing(rig.views, { startBuild: failure }) }));
    expect(await shownRevisions(rig)).toEqual([2, 2, 2]);
  });

  test('FLD-7, MOV-2: finishes a switch that has begun, after a deletion and a move', async () => {
    const rig = await changed();
    const switchTo = (stream: string, epoch: number) =>
      stream === TABLE ? rig.views.switchTo(stream, epoch) : Promise.reject(new Error('the views are down'));
    await work(rig.worker({ views: replacing(rig.views, { switchTo }) }));
    deleteOps(rig);
    const target = new MemoryViews();
    await moveViews({ source: rig.views, target });
    await work(rig.worker({ views: target }));
    expect(await rig.query(NAME, target)).toMatchObject({ rows: [rig.exact], warnings: [] });
  });

  test('FLD-7: stays live while one stream is slow, also in partitions that begin meanwhile', async () => {
    const rig = await TableRig.create(0, PER_CUSTOMER);
    const views = replacing(rig.views, {
      apply: (stream, epoch, changes) =>
        stream === TABLE && epoch > 1 ? Promise.reject(new Error('slow')) : rig.views.apply(stream, epoch, changes),
    });
    const worker = rig.worker({ views });
    rig.change(2, [CHANGED]);
    await rig.split(2);
    for (let round = 0; round < 2; round++) {
      await rig.send(2, rig.streams.slice(1));
      await work(worker);
      expect(await shownRevisions(rig)).toEqual([1, 1, 1]);
      expect(await rig.query(NAME)).toMatchObject({ rows: [rig.exact], rebuilding: true });
    }
    await rig.finish();
    expect(await rig.query(NAME)).toMatchObject({ rows: [rig.exact], warnings: [] });
  });

  test('FLD-7: switches although every stream gets an op in every tick', async () => {
    const rig = await changed();
    const workers = [rig.worker(), rig.worker()];
    for (let tick = 0; tick < 20; tick++) {
      await rig.send(1);
      await Promise.all(workers.map((worker) => worker.tick()));
    }
    expect(await shownRevisions(rig)).toEqual([2, 2, 2]);
  });
});

describe.each([0, 2])('a rebuild over two damaged ops, with %i partitions', (partitions) => {
  let rig: TableRig;
  let worker: FoldWorker;
  let damaged: string;
  let repair: () => void;
  const LACKING = [{ cause: 'unreadable-ops', count: 2, message: like('2 ops from seq 1 on') }];

  async function damage(): Promise<void> {
    rig = await TableRig.create(partitions, PER_CUSTOMER);
    damaged = rig.streams.at(-1)!;
    const ops = rig.opLog.streams.get(damaged)!.ops;
    const intact = ops.slice(0, 2);
    ops.splice(0, 2, ...intact.map((one) => ({ ...one, op: { ...one.op, extra: '{' } })));
    repair = () => void ops.splice(0, 2, ...intact);
    rig.change(2, [PER_CUSTOMER, ADDED]);
    worker = rig.worker();
  }

  beforeEach(() => damage().then(() => work(worker)));

  test('FLD-7: is held back and says why, while the old total goes on', async () => {
    await rig.send(1);
    await work(worker);
    expect(await rig.query(NAME)).toMatchObject({ rows: [rig.exact], warnings: [] });
    await expect(rig.query('added')).rejects.toMatchObject({ code: 'conflict', message: like('held back') });
    expect((await readWatermark(rig.views, ...rig.streams)).build).toMatchObject({ lacking_ops: 2 });
    expect((await rig.queries().gaps(null)).streams).toMatchObject([{ problems: [like('cannot read 2 of the ops')] }]);
    expect([worker.notices.warnings(), worker.status().pending]).toEqual([[like('--accept-loss')], 0]);
    rig.change(3, [CHANGED]);
    await work(worker);
    const { rebuilding, warnings } = await rig.query(NAME);
    expect([rebuilding, warnings]).toEqual([undefined, [{ message: like('held back') }]]);
  });

  test('FLD-7: is held back after a stop at any write, and shown once it is accepted', async () => {
    for (let nth = 1; ; nth++) {
      await damage();
      const thaw = await rig.freezeAt(nth, {}, work);
      if (thaw === null) return expect(nth).toBeGreaterThan(5);
      await Promise.all([work(worker), work(rig.worker())]);
      await thaw();
      expect(await shownRevisions(rig)).not.toContain(2);
      await rig.operator(worker).acceptRebuild(TABLE);
      await rig.finish();
      expect(await rig.query('added')).toMatchObject({ rows: [{ count: rig.exact.count - 2 }], warnings: LACKING });
    }
  });

  test('TOT-1: keeps its warning after its parked ops are dropped, until the log is repaired', async () => {
    const operator = rig.operator(worker);
    await operator.acceptRebuild(TABLE);
    await rest(worker);
    for (const seq of [1n, 2n]) await operator.drop(damaged, seq);
    await rig.send(1);
    await rest(worker);
    expect((await rig.query(NAME)).warnings).toEqual(LACKING);
    await operator.rebuild(TABLE);
    await rest(worker);
    expect((await rig.query(NAME)).warnings).toEqual(LACKING);
    repair();
    await operator.rebuild(TABLE);
    await rest(worker);
    expect(await rig.query(NAME)).toMatchObject({ rows: [rig.exact], warnings: [] });
  });

  test('TOT-4: keeps the documents of these ops until their removal is confirmed', async () => {
    rig.change(3, [PER_CUSTOMER], { documents: false });
    await rig.send(1);
    await work(worker);
    for (const stream of rig.streams) expect(await rig.views.kinds(stream, 1)).toContain('events');
    expect(worker.notices.warnings()).toContainEqual(like('--yes'));
    expect((await rig.query(NAME)).rows).toEqual([rig.exact]);
    rig.change(3, [PER_CUSTOMER], { documents: false, discard: ['events'] });
    await work(worker);
    expect([await rig.views.kinds(damaged, 1), worker.notices.warnings()]).toEqual([[NAME], []]);
  });

  test('begins again after a repair', async () => {
    repair();
    await rig.operator(worker).rebuild(TABLE);
    await rest(worker);
    expect(await rig.query('added')).toMatchObject({ rows: [rig.exact], warnings: [] });
    expect(worker.notices.warnings()).toEqual([]);
  });

  test('can be cancelled, which frees its rows', async () => {
    rig.change(1, [PER_CUSTOMER]);
    await rig.operator(worker).cancelRebuild(TABLE);
    await rest(worker);
    expect(await rig.query(NAME)).toMatchObject({ rows: [rig.exact], warnings: [] });
    expect([worker.notices.warnings(), await rig.views.kinds(damaged, 2)]).toEqual([[], []]);
  });

  test('stays cancelled after the new total is removed under a higher revision', async () => {
    rig.change(3, [PER_CUSTOMER]);
    await work(worker);
    await rig.operator(worker).cancelRebuild(TABLE);
    await rig.send(1);
    await rest(worker);
    expect(await rig.query(NAME)).toMatchObject({ rows: [rig.exact], warnings: [] });
    expect([(await readWatermark(rig.views, ...rig.streams)).build, worker.notices.warnings()]).toEqual([null, []]);
  });

  test('ERA-1: does not hold up an erasure', async () => {
    for (const stream of rig.streams) await rig.opStore.erase(stream);
    expect(await rig.operator(worker).erase(TABLE, null)).toMatchObject({ isDone: true });
    await rig.send(1);
    await rest(worker);
    expect(await rig.query('added')).toMatchObject({ rows: [{ count: partitions + 1 }], warnings: [] });
  });

  test('LIF-14: does not hold up a restore', async () => {
    const { epoch, watermark, version, revisions } = (await rig.views.mark(TABLE))!;
    const notes = { notFolded: new Map(), declared: new Map(), needsRebuild: true } as const;
    await rig.views.saveMark(TABLE, epoch, watermark, version, revisions, notes);
    await rest(rig.worker({ timelines: { base: 1n, async refresh() {}, jumps: async () => [] } }));
    expect((await rig.query('added')).warnings).toEqual(LACKING);
  });
});

test('TOT-1: a total that never had an unreadable op keeps its warning when the op is dropped', async () => {
  const rig = await TableRig.create(0, PER_CUSTOMER);
  await rig.views.park(TABLE, 1, { seq: 2n, opId: null, reason: 'damaged', parkedAtMs: 0, attempts: 1 });
  await rig.operator(rig.worker()).drop(TABLE, 2n);
  expect((await rig.query(NAME)).warnings).toMatchObject([{ cause: 'unreadable-ops', count: 1 }]);
});

describe.each([0, 2])('a deletion behind a rebuild that drops kinds, with %i partitions', (partitions) => {
  async function overtaken(discard: string[] = []): Promise<{ rig: TableRig; worker: FoldWorker }> {
    const rig = await TableRig.create(partitions, PER_CUSTOMER);
    rig.change(2, [ADDED], { documents: false, discard });
    await work(rig.worker({ views: replacing(rig.views, { switchTo: () => Promise.reject(new Error('down')) }) }));
    rig.opStore.truncate(rig.streams.at(-1)!, 2n);
    const worker = rig.worker();
    await work(worker);
    return { rig, worker };
  }

  test('TOT-4: holds it back until the loss is accepted', async () => {
    const { rig, worker } = await overtaken();
    expect(await shownRevisions(rig)).not.toContain(2);
    expect(worker.notices.warnings()).toContainEqual(like('last copy of per_customer and events'));
    await rig.operator(worker).acceptRebuild(TABLE);
    await rest(worker);
    expect(await rig.query('added')).toMatchObject({ rows: [rig.exact], warnings: [] });
  });

  test('TOT-4: lets the change be undone', async () => {
    const { rig, worker } = await overtaken();
    rig.change(1, [PER_CUSTOMER]);
    await rig.operator(worker).cancelRebuild(TABLE);
    await rest(worker);
    expect([(await rig.query(NAME)).rows, worker.notices.warnings()]).toEqual([[rig.exact], []]);
  });

  test('does not hold it back if the file confirms these kinds', async () => {
    const { rig } = await overtaken([NAME, 'events']);
    expect(await rig.query('added')).toMatchObject({ rows: [rig.exact], warnings: [] });
  });
});

describe.each([0, 2])('a rebuild over a seq without an op, with %i partitions', (partitions) => {
  const removeSecondLast = (rig: TableRig) => rig.opLog.streams.get(rig.streams.at(-1)!)!.ops.splice(-2, 1);

  test('FLD-7: is held back if the shown total has that op, and warns until the op is back', async () => {
    const rig = await TableRig.create(partitions, PER_CUSTOMER);
    const removed = removeSecondLast(rig);
    const worker = rig.worker();
    const operator = rig.operator(worker);
    await operator.rebuild(TABLE);
    await Promise.all([work(worker), work(rig.worker())]);
    expect((await rig.query(NAME)).rows).toEqual([rig.exact]);
    expect((await readWatermark(rig.views, ...rig.streams)).build).toMatchObject({ lacking_ops: 1 });
    for (const step of [() => operator.acceptRebuild(TABLE), () => operator.rebuild(TABLE)]) {
      await step();
      await rig.finish();
      expect(await rig.query(NAME)).toMatchObject({
        rows: [{ count: rig.exact.count - 1 }],
        warnings: [{ cause: 'unreadable-ops', count: 1 }],
      });
    }
    rig.opLog.streams.get(rig.streams.at(-1)!)!.ops.splice(-1, 0, ...removed);
    await operator.rebuild(TABLE);
    await rig.finish();
    expect(await rig.query(NAME)).toMatchObject({ rows: [rig.exact], warnings: [] });
  });

  test('FLD-7: passes a seq that was always unused, and still notices a later loss', async () => {
    const rig = await TableRig.create(partitions, PER_CUSTOMER);
    await rig.send(2);
    removeSecondLast(rig);
    await rig.send(2);
    await rig.finish();
    for (const revision of [2, 3]) {
      rig.change(revision, [PER_CUSTOMER, aTotal(`added_${revision}`, {})]);
      await rig.finish();
      expect((await rig.query(`added_${revision}`)).warnings).toEqual([]);
    }
    removeSecondLast(rig);
    rig.change(4, [CHANGED]);
    await work(rig.worker());
    expect((await readWatermark(rig.views, ...rig.streams)).build).toMatchObject({ lacking_ops: 1 });
  });
});

function damageFirstOp(rig: TableRig): void {
  const { ops } = rig.opLog.streams.get(TABLE)!;
  ops[0] = { ...ops[0]!, op: { ...ops[0]!.op, extra: '{' } };
}

test('FLD-7: a first total does not drop the document of a damaged op', async () => {
  const rig = await TableRig.create(0);
  damageFirstOp(rig);
  rig.change(2, [PER_CUSTOMER]);
  const worker = rig.worker();
  await work(worker);
  expect((await rig.views.documents(TABLE, 'events', null, 9)).documents).toHaveLength(3);
  expect(worker.notices.warnings()).toEqual([like('cannot read 1 of the ops')]);
  rig.change(3, []);
  await work(worker);
  expect([await rig.views.build(TABLE), worker.notices.warnings()]).toEqual([null, []]);
});

test('FLD-7, LIF-14: the rebuild for a late op is held back despite an old restore, but not after a new one', async () => {
  const rig = await TableRig.create(0, PER_CUSTOMER);
  damageFirstOp(rig);
  await rig.views.park(TABLE, 1, { seq: 3n, opId: null, reason: 'damaged', parkedAtMs: 0, attempts: 1 });
  const jumps: [bigint, bigint][] = [];
  const timelines = { base: 1n, async refresh() {}, jumps: async () => jumps };
  const worker = rig.worker({ timelines });
  await rig.operator(worker).retry(TABLE, 3n);
  await work(worker);
  expect((await rig.query(NAME)).rows).toEqual([rig.exact]);
  expect(worker.notices.warnings()).toContainEqual(like('held back'));

  rig.opLog.streams.get(TABLE)!.ops.pop();
  jumps.push([3n, 1000n]);
  timelines.base = 1000n;
  rig.opStore.givenHeads.set(TABLE, 1000n);
  rig.opStore.burnedThrough = async (_, after) => (after >= 2n && after < 1000n ? 1000n : after);
  const restarted = rig.worker({ timelines });
  restarted.sweepNow();
  await work(restarted);
  expect(await rig.query(NAME)).toMatchObject({ rows: [{ count: 1 }], warnings: [{ cause: 'unreadable-ops' }] });
});
