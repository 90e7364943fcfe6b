import { ACCOUNT, ProjectionRig, STREAM } from '../testing/projections.ts';

test.each([
  ['large pages', [], 8],
  ['small pages while another stream has small writes', ['other.events'], 2],
])('a rebuild of projections reads %s', async (_, others, size) => {
  const rig = new ProjectionRig();
  const folder = rig.deploy({ projections: [ACCOUNT] }, 'a', { pageOpsMax: 2, backlogPageOpsMax: 8 });
  await rig.post('a1 a2 a3 a4 a5 a6 a7 a8 a9');
  for (const stream of others) await rig.post('b1', stream);
  await folder.rest();
  const read = jest.spyOn(rig.opStore, 'read');
  await folder.operator.rebuild(STREAM);
  await folder.rest();
  expect(read.mock.calls.find(([, after]) => after === 0n)?.[2]).toBe(size);
  expect([await rig.epochsOf(), await folder.read('account', 'a')]).toEqual([[2, undefined], '123456789']);
});
