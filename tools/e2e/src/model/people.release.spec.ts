import { runModel } from './run-model.ts';

/** With only these, a new action elsewhere leaves the sequences as they are. */
const ACTIONS = ['forget', 'archive the visits', 'restore', 'move to another store', 'repeat the visits'];
/** One for each first store. */
const SEEDS = [777, 943, 755];

test('ERA-8: only the forgotten lack their address after kills, retries, cuts, restores and moves', async () => {
  const actions = ['post', 'visit', 'back up', ...ACTIONS].map((name) => `--action=${name}`);
  const output = await runModel('--forget', '--steps=12', ...actions, ...SEEDS.map((seed) => `--seed=${seed}`));
  expect(output).toContain(`${SEEDS.length} passed, 0 failed`);
  for (const action of ACTIONS) expect(output).toMatch(new RegExp(`^ok .*${action}`, 'm'));
}, 900_000);
