// A later release relies on this for state that must not be ignored: see "Stored formats" in
// docs/internals/architecture.md.
import { updateMark } from '@tidemark/views';
import { ACCOUNT, ProjectionRig, STREAM } from '../testing/projections.ts';

const OTHER = 'acme.events';

test('OPS-5: a running worker leaves a stream whose mark has an entry of a later release, and folds the others', async () => {
  const rig = new ProjectionRig();
  rig.setFile(OTHER);
  const { worker, read } = rig.start('worker', { projections: [ACCOUNT] }, 'a');
  for (const stream of [STREAM, OTHER]) await rig.post('a1', stream);
  await rig.run();
  const mark = (await rig.views.mark(STREAM))!;
  const reducers = new Map([...mark.revisions.reducers, ['(later)', 0]]);
  const stored = await updateMark(rig.views, STREAM, mark, { revisions: { ...mark.revisions, reducers } });

  for (const stream of [STREAM, OTHER]) await rig.post('a2', stream);
  await rig.run();
  expect(await read('account', 'a', OTHER)).toBe('12');
  expect([await rig.views.mark(STREAM), await rig.views.build(STREAM)]).toEqual([stored, null]);
  expect(await read('account', 'a')).toMatch(/^conflict: /);
  expect(worker.status().stuck).toEqual([expect.objectContaining({ stream: STREAM })]);
});
