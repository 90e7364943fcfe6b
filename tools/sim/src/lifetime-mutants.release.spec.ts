import { LIFETIME_MUTANTS } from './lifetime/mutants.ts';
import { LIFETIME_CASES } from './lifetime/plan.ts';
import { runLifetime } from './lifetime/run.ts';

/** Work is bounded by virtual time. */
const HANG_MS = 600_000;
/** Any change to the calls of the store changes every run. A search then finds another seed. */
const MUTANT_SEEDS_MAX = 100;

test.each(Object.entries(LIFETIME_MUTANTS))(
  'a relay that %s is caught',
  async (_, { caughtIn, seed, caught, ...mutant }) => {
    const one = LIFETIME_CASES.find(({ name }) => name === caughtIn)!;
    let said = '';
    for (let nth = 0; !caught.test(said) && nth < MUTANT_SEEDS_MAX; nth++)
      said = (await runLifetime(one, seed + nth, { mutant })).violations.join();
    expect(said).toMatch(caught);
  },
  HANG_MS,
);
