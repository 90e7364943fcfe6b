/** Shared by the specs of the brokers whose time is that of a server. */
import { randomBytes } from 'node:crypto';
import { setTimeout as wait } from 'node:timers/promises';
import type { Clock, Random, Sleeper } from '@tidemark/kernel';

export const realTime: Clock & Sleeper = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
  sleep: (ms, signal) => wait(ms, undefined, { signal }).catch(() => {}),
};

export const chance: Random = { bytes: (n) => randomBytes(n), fraction: () => Math.random() };

/** Longer than the timeout of any test that polls, so that the polling of a failed test ends too. */
const POLL_MS_MAX = 120_000;

/** Polls until the condition holds. */
export async function until(holds: () => boolean | Promise<boolean>): Promise<void> {
  const endsAtMs = performance.now() + POLL_MS_MAX;
  while (!(await holds())) {
    if (performance.now() > endsAtMs) throw new Error(`this never became true: ${holds.toString()}`);
    await wait(10);
  }
}
