import { KeyedRig } from '../testing/keyed.ts';
import { ACCOUNT, STREAM } from '../testing/projections.ts';
import { ChangePages } from './pages.ts';

test.each([
  ['account', /no common order: poll the documents$/],
  ['events', /no common order: poll the documents, or follow a partition$/],
])('PAR-10: the refusal of changes/%s of a keyed table advises only what works', async (kind, advice) => {
  const rig = await KeyedRig.create();
  const { worker } = rig.start('a', { projections: [ACCOUNT] }, 'a');
  await rig.send('a1 b2');
  const pages = new ChangePages({ ...rig, reducers: [], sleeper: rig.time, gate: worker.notices.gate });
  const page = pages.read({ stream: STREAM, kind, prefix: '' }, null, { documentsMax: 10, bytesMax: 1000 });
  await expect(page).rejects.toThrow(advice);
});
