import { LIFETIME_CASES } from './plan.ts';
import { runLifetimeSeeds } from './seeds.ts';

const SEEDS = Array.from({ length: 200 }, (_, nth) => nth + 1);

test.each(LIFETIME_CASES)(
  'LIF-3, LIF-8, LIF-9, LIF-11, LIF-12, LIF-13, ERA-5: $name: hundreds of seeds lose, double and skip no op',
  async (one) => expect((await runLifetimeSeeds([one], SEEDS)).failures).toEqual([]),
  7_200_000,
);
