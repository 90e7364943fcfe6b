import { runModel } from './run-model.ts';

/**
 * Together they have every store, an upgrade, an archive, a reject, an undated event and a dead letter, and restores
 * after an erasure, a new webhook, a split, an export and a void. None has the minute's wait of `table void`.
 */
const SEEDS = [36582, 3721, 2765];

test('CON-8, ERA-1, LIF-10, LIF-16, QRY-8, TOT-5: the product equals its model after every action', async () => {
  expect(await runModel(...SEEDS.map((seed) => `--seed=${seed}`))).toContain(`${SEEDS.length} passed, 0 failed`);
}, 600_000);
