import { RandomRebuilds } from '../testing/random-rebuilds.ts';
import { range } from '../testing/totals.ts';

/** These take about 20 seconds of CPU. In the last two, a build waits for an idle stream that has not begun its own. */
const SEEDS = [...range(1, 350), 2800, 3606];

test('FLD-7, PAR-4: a split table ends with one definition and exact totals after random changes', async () => {
  for (const seed of SEEDS) await expect(RandomRebuilds.check(seed)).resolves.toBeUndefined();
}, 600_000);
