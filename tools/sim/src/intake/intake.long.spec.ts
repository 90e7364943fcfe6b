import { INTAKE_CASES, runIntakeSeeds } from './run.ts';

const SEEDS = Array.from({ length: 2000 }, (_, at) => at + 1);

test.each(INTAKE_CASES)(
  'BRK-5, ERA-1, RLY-20: $name: in 2,000 seeds events are stored once, in order, and stay erased',
  async (one) => expect((await runIntakeSeeds(one, SEEDS)).failures).toEqual([]),
  1_800_000,
);
