import type { Gap } from '@tidemark/op-store';
import { MemoryViews } from '@tidemark/views/testing';
import { moveViews } from '../move/move-views.ts';
import { REVISIONS, Rig, anEvent } from '../testing/rig.ts';
import { TABLE, TableRig } from '../testing/table-rig.ts';
import { PER_CUSTOMER, aTotal, rest } from '../testing/totals.ts';
import type { FoldWorker } from '../worker/fold-worker.ts';

const ADDED = aTotal('added', {});
const BASE = 1000n;

async function sweep(worker: FoldWorker): Promise<void> {
  worker.sweepNow();
  await rest(worker);
}

function removeSecondOp({ opLog }: Rig, stream: string): void {
  opLog.streams.get(stream)!.ops.splice(1, 1);
}

/** A worker of 0.3.0 drops the notes that it does not know. */
async function dropNotes({ views }: Rig, stream: string): Promise<void> {
  const { epoch, watermark, version, revisions } = (await views.mark(stream))!;
  await views.saveMark(stream, epoch, watermark, version, revisions);
}

test('FLD-7: the mark of a stream that is no table does not list the unused seqs that 0.3.0 passed', async () => {
  const rig = new Rig();
  await rig.append('notes', anEvent('a', 1), anEvent('b', 1), anEvent('c', 1));
  removeSecondOp(rig, 'notes');
  await rig.announce('notes');
  await sweep(rig.worker());
  await dropNotes(rig, 'notes');
  await rig.views.startBuild('notes', REVISIONS);
  await sweep(rig.worker());
  const { epoch, notes } = (await rig.views.mark('notes'))!;
  expect([epoch, notes?.uncounted]).toEqual([2, undefined]);
});

test('FLD-7, LIF-14: no rebuild after a restore takes the jump or a torn transaction for vanished ops', async () => {
  const rig = await TableRig.create(0, PER_CUSTOMER);
  removeSecondOp(rig, TABLE);
  rig.opStore.givenHeads.set(TABLE, BASE);
  rig.opStore.burnedThrough = async (_, after) => (after >= 3n ? BASE : after);
  const jumps = async (_: string, after: bigint): Promise<Gap[]> => (after < BASE ? [[4n, BASE]] : []);
  const timelines = { base: BASE, async refresh() {}, jumps, holes: async (): Promise<Gap[]> => [[2n, 2n]] };
  await sweep(rig.worker({ timelines }));
  expect(await rig.query(PER_CUSTOMER.name)).toMatchObject({ rows: [{ count: 2 }], warnings: [] });
  await dropNotes(rig, TABLE);
  rig.change(2, [PER_CUSTOMER, ADDED]);
  await sweep(rig.worker({ timelines }));
  expect(await rig.query(ADDED.name)).toMatchObject({ rows: [{ count: 2 }], warnings: [] });
});

test('FLD-7: a rebuild is held back if the last op before a jump has vanished, and its warning stays', async () => {
  const rig = await TableRig.create(0, PER_CUSTOMER);
  const { ops } = rig.opLog.streams.get(TABLE)!;
  rig.opStore.givenHeads.set(TABLE, BASE);
  rig.opStore.burnedThrough = async (_, after) => (after >= ops.length ? BASE : after);
  const jumps = async (_: string, after: bigint): Promise<Gap[]> =>
    after < BASE ? [[ops.at(-1)!.seq + 1n, BASE]] : [];
  const worker = rig.worker({ timelines: { base: BASE, async refresh() {}, jumps } });
  const operator = rig.operator(worker);
  await sweep(worker);
  ops.pop();
  await operator.rebuild(TABLE);
  for (let tick = 0; tick < 30; tick++) await worker.tick();
  expect((await rig.query(PER_CUSTOMER.name)).rows).toEqual([rig.exact]);
  for (const step of [() => operator.acceptRebuild(TABLE), () => operator.rebuild(TABLE)]) {
    await step();
    await sweep(worker);
    const warnings = [{ cause: 'unreadable-ops', count: 1 }];
    expect(await rig.query(PER_CUSTOMER.name)).toMatchObject({ rows: [{ count: 2 }], warnings });
  }
});

test('FLD-7, MOV-2: a rebuild over a vanished op is still held back after a move', async () => {
  const rig = await TableRig.create(0, PER_CUSTOMER);
  const target = new MemoryViews();
  const work = async (worker: FoldWorker) => {
    worker.sweepNow();
    for (let tick = 0; tick < 30; tick++) await worker.tick();
  };
  removeSecondOp(rig, TABLE);
  rig.change(2, [PER_CUSTOMER, ADDED]);
  await work(rig.worker());
  // A move copies once before the seal, and once after it.
  await moveViews({ source: rig.views, target });
  await moveViews({ source: rig.views, target });
  await work(rig.worker({ views: target }));
  expect((await target.build(TABLE))?.notes?.caughtUp?.lacking).toBe(1);
  expect((await rig.query(PER_CUSTOMER.name, target)).rows).toEqual([rig.exact]);
});
