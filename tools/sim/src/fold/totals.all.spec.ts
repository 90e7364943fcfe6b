import { TOTALS_MUTANTS } from './fold-mutants.ts';
import { FOLD_CASES, type FoldCase } from './fold-plan.ts';
import { addFoldCounts, noFoldCounts, runFoldSeeds, runUntilCaught } from './fold-seeds.ts';

/** Work is bounded by events. */
const HANG_MS = 600_000;

/** Seeds that once failed belong here. */
const SEEDS: Readonly<Record<string, readonly number[]>> = {
  'fold-totals': [1, 2, 3, 413, 976],
  'fold-totals-late': [1, 15, 26, 567],
};
const MUTANT_SEEDS_MAX = 40;

const caseOf = (name: string) => FOLD_CASES.find((one) => one.name === name) as FoldCase;

test(
  'TOT-1, TOT-2, TOT-4: through a fixed set of storms no total was ever wrong, and all end exact',
  async () => {
    const counts = noFoldCounts();
    for (const [name, seeds] of Object.entries(SEEDS)) {
      const { failures, anomalies } = await runFoldSeeds(caseOf(name), seeds);
      expect(failures).toEqual([]);
      addFoldCounts(counts, anomalies);
    }
    const { crash, pause, upgrade, late, burned } = counts;
    expect(Object.entries({ crash, pause, upgrade, late, burned }).filter(([, count]) => count === 0)).toEqual([]);
  },
  HANG_MS,
);

test.each(Object.entries(TOTALS_MUTANTS))(
  'TOT-2: the judge catches this mutant: %s',
  async (_name, { caughtIn, caught, firstSeed = 1, ...mutant }) => {
    const said = await runUntilCaught(caseOf(caughtIn), mutant, caught, [firstSeed, MUTANT_SEEDS_MAX]);
    expect(said).toMatch(caught);
  },
  HANG_MS,
);
