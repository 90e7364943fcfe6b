import { mapConcurrent, type Runtime } from '@tidemark/kernel';
import type { Op } from '@tidemark/wire';
import { opItemBytes } from './op-row.ts';

/** A stream takes 1,000 write units a second. Retention and rewrites leave most of them to appends. */
export const UNITS_PER_SEC = 400;
const CALLS_MAX = 8;

export const writeUnitsOf = (stream: string, op: Op): number => Math.ceil(opItemBytes(stream, op) / 1024);

/** Writes items of one stream, with at most UNITS_PER_SEC. */
export async function paced<T>(
  { clock, sleeper }: Pick<Runtime, 'clock' | 'sleeper'>,
  all: readonly T[],
  unitsOf: (item: T) => number,
  write: (item: T) => Promise<void>,
): Promise<void> {
  let freeAtMs = clock.monotonic();
  await mapConcurrent(all, CALLS_MAX, async (item) => {
    // Time that was lost to throttling is not made up for at the expense of appends.
    freeAtMs = Math.max(freeAtMs, clock.monotonic()) + (1000 * unitsOf(item)) / UNITS_PER_SEC;
    await sleeper.sleep(Math.max(0, freeAtMs - clock.monotonic()));
    await write(item);
  });
}
