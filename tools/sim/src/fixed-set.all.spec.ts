import { runSeed } from './cases/random-case.ts';
import { plainAt49, randomCases, swarmOfOne } from './cases/random-cases.ts';
import { runSeeds } from './run-set.ts';

/** Few, because each runs twice; seeds that once failed belong here. */
const SEEDS = [2, 3, 4];

/** Work is bounded by events. */
const HANG_MS = 600_000;

const legacy = randomCases.find(({ name }) => name === 'legacy')!;

test(
  'RLY-3, RLY-4, RLY-5, RLY-6, RLY-7b, RLY-13, RLY-18: a fixed set of storms breaks no promise, and does not spare the store',
  async () => {
    const { failures, anomalies } = await runSeeds(
      randomCases.filter(({ name }) => name !== 'hot'),
      SEEDS,
      { twice: true },
    );
    expect(failures).toEqual([]);
    const missing = Object.entries(anomalies).filter(([, count]) => count === 0);
    expect(missing).toEqual([]);
  },
  HANG_MS,
);

test(
  'RLY-3, RLY-11: nor does one stream at the ceiling of its partition key, nor calm weather',
  async () => {
    const { failures, anomalies } = await runSeeds(
      [...randomCases.filter(({ name }) => name === 'hot'), swarmOfOne],
      [1],
    );
    expect(failures).toEqual([]);
    expect(anomalies.throttle).toBeGreaterThan(0);
  },
  HANG_MS,
);

test(
  'RLY-6, RLY-7b: if the counter is lost after the last append, the next one makes every op readable again',
  async () => {
    const { violations, trace } = await runSeed(legacy, 717, { traceLines: 100_000 });
    expect(violations).toEqual([]);
    // A change of the store's calls can give the seed another schedule. Then find one that has this case again.
    expect(trace.some((line) => line.includes('last pusher'))).toBe(true);
  },
  HANG_MS,
);

test(
  'RLY-3, RLY-7b: if the counter is lost while a relay first reads it, no op is stored below a cursor',
  async () => {
    expect((await runSeeds([legacy], [43_115_781])).failures).toEqual([]);
  },
  HANG_MS,
);

test(
  'RLY-8: a plain reader beside rounds of 49 misses ops; beside rounds of one it does not',
  async () => {
    const seeds = [1, 2];
    const at49 = await runSeeds([plainAt49], seeds);
    expect(at49.failures.map(({ what }) => what).join('\n')).toMatch(/RLY-3: plain reader/);
    expect(at49.failures[0]?.replay).toMatch(/^npm run sim -- --case plain-49 --seed \d+/);
    const plainAt1 = randomCases.filter(({ name }) => name === 'plain-1');
    expect((await runSeeds(plainAt1, seeds)).failures).toEqual([]);
  },
  HANG_MS,
);
