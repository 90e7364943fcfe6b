import { LoadSimulation, type SimulatedStore } from './load-simulation.ts';

export const tenantsOf = (count: number): string[] => Array.from({ length: count }, (_, nth) => `t${nth}`);
export const TEN = tenantsOf(10);

export const STORES = {
  ids: (site: LoadSimulation): SimulatedStore => site.ids,
  queue: (site: LoadSimulation): SimulatedStore => site.queue('t0'),
};

export function forEachSeed(check: (site: LoadSimulation) => void, seeds = 3): void {
  for (let seed = 1; seed <= seeds; seed++) check(new LoadSimulation(seed));
}

export function pause(site: LoadSimulation, store: SimulatedStore, fromMs: number, ms: number): void {
  site.after(fromMs, () => (store.isPaused = true));
  site.after(fromMs + ms, () => (store.isPaused = false));
}

/** Half of the capacity, 20 seconds at three times the capacity, and half of it again. Returns shares of it. */
export function runPeak(
  site: LoadSimulation,
  capacity: number,
  tenants: readonly string[],
  records = 1,
): { during: number; after: number } {
  const runAt = (share: number, secs: number) => {
    site.sendAtRate(share * capacity, secs, tenants, records);
    return site.run(secs) / capacity;
  };
  runAt(0.5, 10);
  // With few posts, the first one could otherwise come seconds after the start of the peak.
  site.send({ tenant: tenants[0]!, records });
  return { during: runAt(3, 20), after: runAt(0.5, 40) };
}

/** The lower rate during and after a peak from second 10 to second 30. The last posts first get `secs` to end. */
export function shareKept(site: LoadSimulation, capacity: number, secs = 10): number {
  site.run(secs);
  return Math.min(site.usefulRate(10, 30), site.usefulRate(30, 70)) / capacity;
}
