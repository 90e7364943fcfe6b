import { checkedReducers } from '../module/load.ts';
import { ACCOUNT, LENGTH, ProjectionRig, STREAM } from '../testing/projections.ts';
import { readProjectionStates } from './projection-states.ts';

const MODULE = { projections: [ACCOUNT, LENGTH] };

/** Starts a worker, which folds only on `rest`. */
function deploy(rig: ProjectionRig, module: object, digest = 'a') {
  const { worker, rest } = rig.deploy(module, digest);
  const { projections } = checkedReducers(module, 'module.ts', [digest]);
  const read = (stream = STREAM) =>
    readProjectionStates({ views: rig.views, gate: worker.notices.gate, projections: projections ?? null }, stream);
  return { rest, read, readStates: async () => (await read()).projections.map(({ state }) => state) };
}

test('a stream names its projections with their sources, and those that have failed', async () => {
  const rig = new ProjectionRig();
  const { rest, read } = deploy(rig, MODULE);
  await rig.post('a1');
  await rest();
  const account = { kind: 'account', state: 'current', failed: false };
  const length = { kind: 'length', from: 'account', state: 'current', failed: false };
  expect(await read()).toEqual({ projections: [account, length], can_rebuild: true });
  expect(await read('0.others')).toEqual({ projections: [], can_rebuild: true });
  await rig.post('a!');
  await rest();
  expect((await read()).projections.map(({ failed }) => failed)).toEqual([true, true]);
});

test('a projection with emit names the table of its records', async () => {
  const { read } = deploy(new ProjectionRig(), { projections: [{ ...ACCOUNT, emit: () => null }, LENGTH] });
  expect((await read()).projections.map(({ emits_to: table }) => table)).toEqual(['account_emitted', undefined]);
});

test('a projection is refused with the cause of its reads, even before the first event', async () => {
  const rig = new ProjectionRig();
  rig.setFile(STREAM, { ordered: undefined });
  const refused = { state: 'refused', reason: expect.stringContaining('tidemark table ordered events on') };
  expect((await deploy(rig, MODULE).read()).projections).toMatchObject([refused, refused]);
});

test('a new projection is awaited, and other code is not current, until the rebuild has ended', async () => {
  const rig = new ProjectionRig();
  await rig.post('a1');
  await deploy(rig, { projections: [ACCOUNT] }).rest();
  const { rest, readStates } = deploy(rig, { projections: [{ ...ACCOUNT, revision: 2 }, LENGTH] }, 'b');
  expect(await readStates()).toEqual(['outdated', 'awaited']);
  await rest();
  expect(await readStates()).toEqual(['current', 'current']);
});
