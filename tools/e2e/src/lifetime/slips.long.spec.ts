/** Every slip once, and then some at random. TIDEMARK_SEED gives other runs. */
import { serverTests } from '@tidemark/tools-services/testing';
import { onPostgres, random } from '../testing/lifetime-drill.ts';
import { buildServices } from '../testing/service-process.ts';
import { drillWith, type Slip, slips, slipsOfAnyStore } from './slips.ts';

const CASE_MS = 180_000;
const RANDOM_RUNS = 10;
const postgresTest = serverTests('postgres');
beforeAll(buildServices, CASE_MS);

const below = (bound: number): number => Math.floor(bound * random.fraction());
const all: Slip[] = Object.values(slips);

for (const slip of [...all, ...Array.from({ length: RANDOM_RUNS }, () => all[below(all.length)]!)]) {
  const seed = below(1_000_000);
  test(`LIF-27: nothing is lost in silence if ${slip.title} (seed ${seed})`, () => drillWith(slip, seed), CASE_MS);
}

for (const slip of Object.values(slipsOfAnyStore)) {
  const seed = below(1_000_000);
  postgresTest(
    `LIF-27: on Postgres nothing is lost in silence if ${slip.title} (seed ${seed})`,
    async ({ endpoint }) => drillWith(slip, seed, await onPostgres(endpoint)),
    CASE_MS,
  );
}
