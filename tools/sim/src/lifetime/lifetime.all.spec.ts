import { LIFETIME_CASES } from './plan.ts';
import { runLifetime } from './run.ts';
import { runLifetimeSeeds } from './seeds.ts';

/** Work is bounded by virtual time. */
const HANG_MS = 600_000;

test(
  'LIF-3, LIF-8, LIF-9, LIF-11, LIF-12, LIF-13, ERA-5: cuts and restores lose, double and skip no op, and the relays were not spared',
  async () => {
    const { failures, anomalies } = await runLifetimeSeeds(LIFETIME_CASES, [1, 2, 3]);
    expect(failures).toEqual([]);
    expect(Object.entries(anomalies).filter(([, count]) => count === 0)).toEqual([]);
  },
  HANG_MS,
);

test(
  'LIF-13: a restore repairs torn claims beyond the last page of a stream',
  async () => {
    const ahead = LIFETIME_CASES.filter(({ isAhead }) => isAhead);
    expect((await runLifetimeSeeds(ahead, [92])).failures).toEqual([]);
  },
  HANG_MS,
);

test.each(LIFETIME_CASES.filter(({ timeline }) => timeline === 'new tables'))(
  '$name: a seed gives the same run again',
  async (one) => expect(await runLifetime(one, 7)).toEqual(await runLifetime(one, 7)),
  HANG_MS,
);
