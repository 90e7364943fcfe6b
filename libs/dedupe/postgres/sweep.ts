import { type Sleeper, asFault } from '@tidemark/kernel';
import type { IdStoreOptions } from './reserve.ts';

export interface IdSweepOptions extends IdStoreOptions {
  readonly sleeper: Sleeper;
  warn(message: string): void;
}

const PASS_EVERY_MS = 10_000;
/** One step takes at most 16 windows of 256 ids, which needs some 8 ms. */
const STEP_CLAIMS = 16;
/** The pause after a step is this multiple of its time, so that removal takes at most a tenth of one connection. */
const PAUSE_FACTOR = 10;

/**
 * Removes ids that are over, in small steps, until it is stopped. Any number of processes may do it: they take
 * different claims.
 */
export async function sweepForEver(options: IdSweepOptions, stopping: AbortSignal): Promise<void> {
  const { sleeper, warn } = options;
  await sleeper.sleep(PASS_EVERY_MS, stopping);
  while (!stopping.aborted) {
    try {
      await sweep(options, stopping);
    } catch (thrown) {
      warn(`expired ids could not be removed, and will be retried: ${asFault(thrown).message}`);
    }
    await sleeper.sleep(PASS_EVERY_MS, stopping);
  }
}

/** Runs one pass, until a step finds less than it could take. */
export async function sweep(
  { connection, clock, sleeper, statements }: IdSweepOptions,
  stopping: AbortSignal,
): Promise<void> {
  for (let found = STEP_CLAIMS; found === STEP_CLAIMS && !stopping.aborted;) {
    const startedMs = clock.monotonic();
    const statement = { text: statements().sweep, values: [STEP_CLAIMS] };
    const [[row]] = (await connection.write<[number]>([statement], { sync: 'never' })) as [[[number]]];
    found = row[0];
    await sleeper.sleep(PAUSE_FACTOR * (clock.monotonic() - startedMs), stopping);
  }
}
