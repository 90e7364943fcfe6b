import { STATES_MUTANTS } from './fold-mutants.ts';
import { FOLD_CASES, type FoldCase } from './fold-plan.ts';
import { addFoldCounts, noFoldCounts, runFoldSeeds, runUntilCaught } from './fold-seeds.ts';

/** Work is bounded by events. */
const HANG_MS = 600_000;
/** Any change of the fold's calls changes what a seed plays, so a mutant gets the following seeds too. */
const MUTANT_SEEDS_MAX = 80;

/** Seeds that once failed belong here. */
const SEEDS: Readonly<Record<string, readonly number[]>> = {
  'fold-states': [1, 5, 8],
  'fold-states-late': [2],
  'fold-states-erased': [1, 2],
  'fold-edits': [1, 2, 153],
  'fold-emits': [1, 3],
  'fold-emits-edited': [4, 26, 27],
  'fold-emits-voided': [2, 3, 10],
  'fold-emits-erased': [1, 83, 229],
};

const caseOf = (name: string) => FOLD_CASES.find((one) => one.name === name) as FoldCase;

test(
  'PRJ-1, PRJ-3, PRJ-4, PRJ-5: through a fixed set of storms no state was ever wrong, and all end exact',
  async () => {
    const counts = noFoldCounts();
    for (const [name, seeds] of Object.entries(SEEDS)) {
      const { failures, anomalies } = await runFoldSeeds(caseOf(name), seeds);
      expect(failures).toEqual([]);
      addFoldCounts(counts, anomalies);
    }
    const { crash, pause, upgrade, late, burned, erasure, emitted, voidTold } = counts;
    const met = { crash, pause, upgrade, late, burned, erasure, emitted, voidTold };
    expect(Object.entries(met).filter(([, count]) => count === 0)).toEqual([]);
  },
  HANG_MS,
);

test.each(Object.entries(STATES_MUTANTS))(
  'PRJ-1: the judge catches this mutant: %s',
  async (_name, { caughtIn, caught, firstSeed = 1, ...mutant }) => {
    const said = await runUntilCaught(caseOf(caughtIn), mutant, caught, [firstSeed, firstSeed + MUTANT_SEEDS_MAX - 1]);
    expect(said).toMatch(caught);
  },
  HANG_MS,
);
