import { runModel } from './run-model.ts';

/** With only these, a new action elsewhere leaves the sequences as they are. */
const ACTIONS = [
  'void',
  'erase',
  'restore',
  'move to another store',
  'archive',
  'delete',
  'kill',
  'edit the projections',
];
/** The first begins on SQLite, and ends with a failed key. The second begins on DynamoDB. */
const SEEDS = [15963, 206603];

test('PRJ-1, PRJ-3, PRJ-5: states and records equal their model after a void, an erasure, a restore, a move and a cut', async () => {
  const actions = ['post', 'push', 'back up', ...ACTIONS].map((name) => `--action=${name}`);
  const output = await runModel('--projections', '--steps=9', ...actions, ...SEEDS.map((seed) => `--seed=${seed}`));
  expect(output).toContain(`${SEEDS.length} passed, 0 failed`);
  for (const action of ACTIONS) expect(output).toMatch(new RegExp(`^ok .*${action}`, 'm'));
}, 600_000);
