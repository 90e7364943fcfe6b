/** Shared by the specs of the brokers whose time is that of a server. */
import { randomBytes } from 'node:crypto';
import { setTimeout as wait } from 'node:timers/promises';
import type { Clock, Random, Sleeper } from '@tidemark/kernel';
import { ACK_WAIT_MS, type BrokerCase, type BrokerHarness } from './conformance/harness.ts';

export const realTime: Clock & Sleeper = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
  sleep: (ms, signal) => wait(ms, undefined, { signal }).catch(() => {}),
};

export const chance: Random = { bytes: (n) => randomBytes(n), fraction: () => Math.random() };

/** Cases leave a fifth around every time that they wait for. Those that do not wait have until the shortest timer ends. */
const marginMs = (passedMs: number) => (passedMs > 0 ? ACK_WAIT_MS * 0.15 : ACK_WAIT_MS);
const TRIES = 5;

/** Brokers on an empty server; `end` closes them. */
interface Brokers extends Pick<BrokerHarness, 'open'> {
  end(): Promise<void>;
}

/** A failure on a machine that was slower than the margin proves nothing, so the case runs again. */
export async function conform({ title, run }: BrokerCase, make: () => Brokers): Promise<void> {
  for (let tried = 1; ; tried++) {
    const brokers = make();
    const beganAtMs = realTime.monotonic();
    let passedMs = 0;
    const pass = (ms: number) => {
      passedMs += ms;
      return wait(ms);
    };
    try {
      return await run({ open: () => brokers.open(), pass });
    } catch (thrown) {
      const lateMs = realTime.monotonic() - beganAtMs - passedMs;
      if (tried === TRIES || lateMs < marginMs(passedMs)) throw thrown;
      console.warn(`"${title}" runs again: it took ${Math.round(lateMs)} ms longer than it waited, and failed`, thrown);
    } finally {
      await brokers.end();
    }
  }
}
