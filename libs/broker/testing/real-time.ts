/** Shared by the specs of the brokers whose time is that of a server. */
import { randomBytes } from 'node:crypto';
import { setTimeout as wait } from 'node:timers/promises';
import type { Clock, Random, Sleeper } from '@tidemark/kernel';

export const realTime: Clock & Sleeper = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
  sleep: (ms, signal) => wait(Math.max(0, ms), undefined, { signal }).catch(() => {}),
};

export const chance: Random = { bytes: (n) => randomBytes(n), fraction: () => Math.random() };
