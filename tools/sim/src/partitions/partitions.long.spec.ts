import { PARTITION_CASES, runPartitionSeeds } from './run.ts';

const SEEDS = Array.from({ length: 500 }, (_, seed) => seed);

test.each(PARTITION_CASES)(
  'PAR-1, PAR-2, PAR-3: $name: hundreds of seeds store every event once',
  async (one) => expect((await runPartitionSeeds(one, SEEDS)).failures).toEqual([]),
  900_000,
);
