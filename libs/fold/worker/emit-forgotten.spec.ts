import { EMITTED, EmitRig, emitting } from '../testing/emit.ts';
import { type Entry, STREAM } from '../testing/projections.ts';

/** It takes `!` like any other entry. */
const TOLERANT = emitting('', { fold: (state: string | null, { data }: { data: Entry }) => (state ?? '') + data.add });

/** Renames the key `ñ` to `x` in every event, and rebuilds as the command does. Returns all that the views store. */
async function forget(rig: EmitRig, workerId: string): Promise<string> {
  const { ops } = await rig.opStore.read(STREAM, 0n, 99);
  const rewrites = ops.map(({ seq, op }) => ({ seq, op, value: op.value!.replace('ñ', 'x'), targetId: op.targetId }));
  await rig.opStore.rewrite(STREAM, rewrites);
  const { operator } = rig.living.get(workerId)!;
  const epoch = await operator.rebuild(STREAM);
  await rig.run();
  expect([(await rig.views.mark(STREAM))?.epoch, (await operator.dropRetired(STREAM)).isDone]).toEqual([epoch, true]);
  expect(await rig.views.kinds(STREAM, epoch - 1)).toEqual([]);
  const { cells } = await rig.views.cells(STREAM, epoch, null);
  return JSON.stringify(cells, (_, value) => (typeof value === 'bigint' ? String(value) : value));
}

async function running(entries: string): Promise<EmitRig> {
  const rig = new EmitRig();
  rig.start('old', emitting(), 'a');
  await rig.post(entries);
  await rig.run();
  return rig;
}

async function deploy(rig: EmitRig, workerId: string, options = {}): Promise<void> {
  for (const living of rig.living.keys()) await rig.stop(living);
  rig.start(workerId, TOLERANT, 'b', options);
  await rig.run();
}

describe('ERA-5, PRJ-5: the rebuild after a rewrite emits nothing, and keeps no replaced key', () => {
  test('that has emitted', async () => {
    const rig = await running('ñ1 b2 ñ3');
    expect([await forget(rig, 'old'), rig.told()]).toEqual([expect.not.stringContaining('ñ'), 'ñ1 b2 ñ13']);
    await rig.post('x4');
    await rig.run();
    expect(rig.told()).toBe('ñ1 b2 ñ13 x134');
  });

  test('that has failed, while another failed key still catches up', async () => {
    const rig = await running('ñ! a! ñ1 a2 b3');
    expect([await forget(rig, 'old'), rig.told()]).toEqual([expect.not.stringContaining('ñ'), 'b3']);
    await deploy(rig, 'fixed');
    expect(rig.told()).toBe('b3 a!2');
  });

  test('that has caught up, while a restore still brings back the records of another', async () => {
    const rig = await running('ñ! a! ñ1 a2 b3');
    await deploy(rig, 'fixed');
    expect([await forget(rig, 'fixed'), rig.told()]).toEqual([expect.not.stringContaining('ñ'), 'b3 ñ!1 a!2']);
    await rig.stop('fixed');
    const timelines = rig.restore({ [EMITTED]: 1 });
    await rig.announce(STREAM);
    await deploy(rig, 'restored', { timelines });
    expect(rig.told()).toBe('b3 a!2');
  });
});
