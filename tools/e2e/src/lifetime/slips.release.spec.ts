/** Some runs of the drill with slips. slips.long.spec.ts has all of them. */
import { buildServices } from '../testing/service-process.ts';
import { drillWith, type Slip, slips } from './slips.ts';

const CASE_MS = 120_000;
beforeAll(buildServices, CASE_MS);

const runs: Slip[] = [
  { ...slips.onlyLog, hasArchive: false },
  { ...slips.copiedOver, hasArchive: false },
];

for (const [seed, slip] of runs.entries())
  test(`LIF-27: nothing is lost in silence if ${slip.title}`, () => drillWith(slip, seed), CASE_MS);
