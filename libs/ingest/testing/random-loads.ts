import { WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import type { SeededRandom } from '@tidemark/kernel/testing';
import type { LoadSimulation, SimulatedPost } from './load-simulation.ts';

/** Below the capacity of the simulated queues. */
const CAPACITY_MAX = 50_000;
const WINDOW_MS_MAX = { latency: 600, work: 2000 };

export interface RandomPost {
  readonly records: number;
  /** Of each window. */
  readonly latencyMs: number;
  /** In records a second. */
  readonly capacity: number;
}

/** A post of a random size that takes a time in this range on idle stores, partly as work and partly as latency. */
export function drawPost(random: SeededRandom, fromMs: number, toMs: number): RandomPost {
  for (;;) {
    const records = pick(random, [1, 8, 100, 256, 600, 1024, 2000, 4096, 10_000]);
    const postMs = fromMs + (toMs - fromMs) * random.fraction();
    const workMs = postMs * (0.1 + 0.9 * random.fraction());
    const windows = Math.ceil(records / WINDOW_RECORDS_MAX);
    const latencyMs = (postMs - workMs) / windows;
    const capacity = (1000 * records) / workMs;
    if (latencyMs <= WINDOW_MS_MAX.latency && workMs / windows <= WINDOW_MS_MAX.work && capacity <= CAPACITY_MAX)
      return { records, latencyMs, capacity };
  }
}

export const pick = <T>(random: SeededRandom, values: readonly T[]): T =>
  values[Math.floor(values.length * random.fraction())]!;

/** A constant, varying or stalling latency with this average. */
export function drawLatency(random: SeededRandom, ms: number): () => number {
  const varyingMs = Math.min(ms, 60);
  const stalledMs = Math.min(ms, 40);
  return pick(random, [
    () => ms,
    () => ms - varyingMs - varyingMs * Math.log(1 - random.fraction()),
    () => ms - stalledMs + (random.fraction() < stalledMs / 800 ? 800 : 0),
  ]);
}

/** Each post comes at a random moment of its own interval. Independent arrivals could miss the rate by far. */
export function sendEvenly(
  site: LoadSimulation,
  gapMs: number,
  secs: number,
  draw: () => SimulatedPost,
  random: SeededRandom,
): void {
  for (let nth = 0; nth < Math.round((1000 * secs) / gapMs); nth++)
    site.after((nth + random.fraction()) * gapMs, () => site.send(draw()));
}
