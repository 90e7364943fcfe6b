import type { Failure } from '../run-set.ts';
import type { LifetimeCase } from './plan.ts';
import { runLifetime } from './run.ts';

/** Runs each case with each seed. */
export async function runLifetimeSeeds(cases: readonly LifetimeCase[], seeds: readonly number[]) {
  const sum = { runs: 0, events: 0, anomalies: {} as Record<string, number>, failures: [] as Failure[] };
  for (const one of cases) {
    for (const seed of seeds) {
      const { steps, counts, violations } = await runLifetime(one, seed);
      sum.runs++;
      sum.events += steps;
      for (const [name, count] of Object.entries(counts)) sum.anomalies[name] = (sum.anomalies[name] ?? 0) + count;
      const replay = `npm run sim -- --case ${one.name} --seed ${seed} --trace 200`;
      for (const what of violations) sum.failures.push({ what: `${one.name}, seed ${seed}: ${what}`, replay });
    }
  }
  return sum;
}
