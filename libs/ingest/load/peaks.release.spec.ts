/** Simulated peaks on random stores. It prints the table of docs/operating/known-limits.md. */
import { SeededRandom } from '@tidemark/kernel/testing';
import { shareKept, tenantsOf } from '../testing/load-cases.ts';
import { LoadSimulation } from '../testing/load-simulation.ts';
import { drawLatency, drawPost, pick, sendEvenly } from '../testing/random-loads.ts';

const RUNS = 300;

/** Returns the lower share of the capacity during and after the peak. */
function runRandomPeak(seed: number, fromMs: number, toMs: number, timeoutMs: number): number {
  const random = new SeededRandom(seed);
  const { records, latencyMs, capacity } = drawPost(random, fromMs, toMs);
  const tenants = tenantsOf(pick(random, [1, 2, 10]));
  const site = new LoadSimulation(seed);
  site.timeoutMs = timeoutMs;
  site.ids.recordsPerSec = capacity;
  site.ids.extraMs = drawLatency(random, latencyMs);
  const runAt = (share: number, secs: number) => {
    const gapMs = (1000 * records) / (share * capacity);
    sendEvenly(site, gapMs, secs, () => ({ tenant: pick(random, tenants), records }), random);
    site.run(secs);
  };
  runAt(0.5, 10);
  runAt(3, 20);
  runAt(0.5, 40);
  return shareKept(site, capacity, 30);
}

function measure(fromMs: number, toMs: number, timeoutMs: number) {
  const shares = Array.from({ length: RUNS }, (_, nth) => runRandomPeak(toMs + nth, fromMs, toMs, timeoutMs));
  shares.sort((a, b) => a - b);
  const below = shares.filter((share) => share < 0.75).length;
  const median = shares[RUNS / 2]!;
  const figures = { fromMs, toMs, timeoutMs, median: median.toFixed(2), lowest: shares[0]!.toFixed(2), below };
  process.stderr.write(`${JSON.stringify(figures)}\n`);
  return { median, below };
}

describe.each([10_000, 30_000])('OPS-4: for senders that wait %i ms, ingest keeps 75 %% of its rate', (timeoutMs) => {
  test.each([
    [100, 1000],
    [1000, 3000],
  ])('in every peak of posts that take %i to %i ms on idle stores', (fromMs, toMs) => {
    expect(measure(fromMs, toMs, timeoutMs).below).toBe(0);
  });

  test('in most peaks of posts that take 3 to 5 seconds', () => {
    expect(measure(3000, 5000, timeoutMs).median).toBeGreaterThan(0.75);
  });
});

test('OPS-4: slower posts keep the rate in most peaks only if their senders wait longer', () => {
  measure(5000, 9000, 10_000);
  expect(measure(5000, 9000, 30_000).median).toBeGreaterThan(0.75);
});
