import { runModel } from './run-model.ts';

/** Together they have every store, an upgrade, and restores after an erasure and after a new webhook. */
const SEEDS = [350, 747, 1903];

test('CON-8, ERA-1, LIF-10, LIF-16: the product equals its model after every action', async () => {
  expect(await runModel(...SEEDS.map((seed) => `--seed=${seed}`))).toContain(`${SEEDS.length} passed, 0 failed`);
}, 600_000);
