import { runModel } from './run-model.ts';

/**
 * Both have a kill and a rebuild: the first with a restore on DynamoDB, the second with an upgrade and an export on
 * SQLite. model.release.spec.ts has longer sequences.
 */
const SEEDS = [80351, 113262];

test('LIF-16, QRY-8: the product equals its model through kills, rebuilds, a restore and an upgrade', async () => {
  const output = await runModel(...SEEDS.map((seed) => `--seed=${seed}`));
  expect(output).toContain(`${SEEDS.length} passed, 0 failed`);
  // A change to the actions gives a seed another sequence.
  for (const action of ['kill', 'rebuild', 'restore', 'upgrade'])
    expect(output).toMatch(new RegExp(`^ok .*${action}`, 'm'));
}, 600_000);
