import { INTAKE_MUTANTS } from './mutants.ts';
import { INTAKE_CASES, runIntake, runIntakeSeeds } from './run.ts';

const TAKEOVERS = INTAKE_CASES[0]!;
/** Each fails if the services lack one of their rules. Seeds that once failed belong here too. */
const SEEDS = [2, 3, 4, 34, 39, 51, 124, 293, 1078, 1155];

test('BRK-5, ERA-1, RLY-20: through takeovers, events are stored once and in order, and stay erased', async () => {
  const { anomalies, failures } = await runIntakeSeeds(TAKEOVERS, SEEDS);
  expect(failures).toEqual([]);
  expect(Object.entries(anomalies).filter(([, count]) => count === 0)).toEqual([]);
});

test.each(Object.entries(INTAKE_MUTANTS))('a store that %s is caught', async (_, mutant) => {
  const { violations } = await runIntake(TAKEOVERS, mutant.seed, { mutant });
  expect(violations.join('\n')).toMatch(mutant.by);
});

test('the same seed is the same run', async () => {
  expect(await runIntake(TAKEOVERS, 1)).toEqual(await runIntake(TAKEOVERS, 1));
});
