import { runModel } from './run-model.ts';

test('the product equals its model after every ordered pair of actions', async () => {
  // Seed 456 has the pairs that end in a late upgrade.
  expect(await runModel('--seed=456', '--seed=1', '--seeds=30')).toMatch(/ordered pairs: (\d+) of \1 possible/);
}, 7_200_000);
