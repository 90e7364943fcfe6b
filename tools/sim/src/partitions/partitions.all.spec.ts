import { PARTITION_MUTANTS } from './mutants.ts';
import { PARTITION_CASES, runPartitions, runPartitionSeeds } from './run.ts';

const SEEDS = Array.from({ length: 6 }, (_, seed) => seed);
const MUTANT_SEEDS = 100;

test.each(PARTITION_CASES)(
  'PAR-1, PAR-2, PAR-3, PAR-5, PAR-9: $name: every event is stored and read once, whatever goes wrong',
  async (one) => {
    const { anomalies, failures } = await runPartitionSeeds(one, SEEDS);
    expect(failures).toEqual([]);
    expect(Object.entries(anomalies).flatMap(([name, count]) => (count === 0 ? [name] : []))).toEqual(['parked']);
  },
  120_000,
);

test.each(Object.entries(PARTITION_MUTANTS))(
  'a design that %s is caught',
  async (_, mutant) => {
    let found = '';
    for (let seed = 0; seed < MUTANT_SEEDS && !mutant.by.test(found); seed++)
      found = (await runPartitions(PARTITION_CASES[0]!, seed, { mutant })).violations.join('\n');
    expect(found).toMatch(mutant.by);
  },
  120_000,
);

test('PAR-9: an ingest that trusts the partition key in its file is caught', async () => {
  const keyed = PARTITION_CASES.find(({ files }) => files === 'keyed')!;
  const mutant = { by: /no stream has just the events/, forgetsPlacement: true } as const;
  expect((await runPartitions(keyed, 0, { mutant })).violations.join('\n')).toMatch(mutant.by);
});

test('the same seed is the same run', async () => {
  const run = () => runPartitions(PARTITION_CASES[0]!, 7);
  expect(await run()).toEqual(await run());
});
