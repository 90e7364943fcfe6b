import { runModel } from './run-model.ts';

/** Together they have every store, an upgrade, and restores after an erasure, a new webhook, a split and an export. */
const SEEDS = [704, 8199, 8653];

test('CON-8, ERA-1, LIF-10, LIF-16, QRY-8: the product equals its model after every action', async () => {
  expect(await runModel(...SEEDS.map((seed) => `--seed=${seed}`))).toContain(`${SEEDS.length} passed, 0 failed`);
}, 600_000);
