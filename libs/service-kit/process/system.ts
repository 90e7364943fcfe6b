import { randomBytes } from 'node:crypto';
import type { Clock, Random, Sleeper } from '@tidemark/kernel';

/** The real time, randomness and timers, behind the interfaces of kernel. */
export const systemClock: Clock = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
  threadCpu() {
    const { user, system } = process.threadCpuUsage();
    return (user + system) / 1000;
  },
};

/** Random bytes are read in blocks, because a call for the few bytes of each trace id would slow a small push. */
const POOL_BYTES = 4096;
let pool = new Uint8Array(0);
let taken = 0;

function pooledBytes(n: number): Uint8Array {
  if (n > POOL_BYTES / 8) return randomBytes(n);
  if (taken + n > pool.length) {
    pool = new Uint8Array(randomBytes(POOL_BYTES));
    taken = 0;
  }
  return pool.slice(taken, (taken += n));
}

export const systemRandom: Random = {
  bytes: pooledBytes,
  fraction: () => Math.random(),
};

export const systemSleeper: Sleeper = {
  sleep: (ms, signal) =>
    new Promise((resolve) => {
      if (signal?.aborted) return resolve();
      // setTimeout(0) takes 1 ms, which is too long for callers that only let other work run first.
      if (ms <= 0) return void setImmediate(resolve);
      const wake = () => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', wake);
        resolve();
      };
      // A longer timer would fire at once. Callers of longer sleeps wake after 24 days and sleep again.
      const timer = setTimeout(wake, Math.min(ms, 2 ** 31 - 1));
      signal?.addEventListener('abort', wake, { once: true });
    }),
};
