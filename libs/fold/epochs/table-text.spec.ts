import { updateMark } from '@tidemark/views';
import { TableRig } from '../testing/table-rig.ts';
import { PER_CUSTOMER, aTotal } from '../testing/totals.ts';
import { definitionIn, definitionText, withTotals, withoutTotals } from '../totals/revisions.ts';

const WRITTEN = aTotal('usage', { where: '{"fare":{"gt":0},"customer":"Bo"}', sum: ['fare'] });
const SORTED = { ...WRITTEN, where: '{"customer":"Bo","fare":{"gt":0}}' };

/** Returns the last stream, and the revisions that a worker with sorted keys would give it. */
async function readLastStream(rig: TableRig, revision: number) {
  const { stream, mark } = (await rig.views.marksOf(rig.streams)).at(-1)!;
  const definition = definitionText({ table: 'events', totals: [SORTED] });
  return { stream, mark, revisions: withTotals(withoutTotals(mark.revisions), { definition, revision }) };
}

async function expectFilter(rig: TableRig, where: string | null): Promise<void> {
  const states = await rig.views.marksOf(rig.streams);
  expect(states.map(({ mark }) => definitionIn(mark)?.totals[0]?.where)).toEqual([where, where, where]);
  expect(await rig.query('usage')).toMatchObject({ rows: [rig.exact], warnings: [] });
}

test.each([
  ['a new', PER_CUSTOMER],
  ['an unchanged', WRITTEN],
])('PAR-4: the builds of %s total take the text of the build that began first', async (_, before) => {
  const rig = await TableRig.create(2, before);
  const { stream, revisions } = await readLastStream(rig, 2);
  await rig.views.startBuild(stream, revisions, 0n);
  rig.change(2, [WRITTEN]);
  await rig.finish();
  await expectFilter(rig, SORTED.where);
});

test.each([
  ['the first stream', false, WRITTEN],
  ['a stream that cannot be rebuilt', true, SORTED],
])('PAR-4: a raised revision gives all streams the text of %s', async (_, deletesOps, expected) => {
  const rig = await TableRig.create(2, WRITTEN);
  const { stream, mark, revisions } = await readLastStream(rig, 1);
  await updateMark(rig.views, stream, mark, { revisions });
  if (deletesOps) rig.opStore.truncate(stream, 2n);
  rig.change(2, [WRITTEN]);
  await rig.finish();
  await expectFilter(rig, expected.where);
});
