import { runModel } from './run-model.ts';

test('the product equals its model after every ordered pair of actions', async () => {
  // Seeds 954 and 1590 have the rare pairs, such as those that end in a late upgrade.
  expect(await runModel('--seed=954', '--seed=1590', '--seed=1', '--seeds=30')).toMatch(
    /ordered pairs: (\d+) of \1 possible/,
  );
}, 7_200_000);
