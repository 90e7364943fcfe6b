import { setImmediate, setTimeout } from 'node:timers/promises';

const PAUSE_MS_MAX = 20;
const DEADLINE_WITHOUT_JEST_MS = 600_000;

/** Set by tools/launcher/jest-environment.cjs, which reports and removes these when their test times out. */
const { openWaits } = globalThis as { openWaits?: Set<Error> };

/**
 * Polls in real time until the condition holds. The deadline is the test's own timeout, whose failure then quotes the
 * condition. By default the pause grows from one turn of the event loop to 20 ms, so a brief state can be missed.
 */
export async function until(isTrue: () => boolean | Promise<boolean>, pauseMs?: number): Promise<void> {
  const failure = new Error(`this never became true: ${isTrue.toString()}`);
  const startMs = performance.now();
  openWaits?.add(failure);
  try {
    while (!(await isTrue())) {
      const waitedMs = performance.now() - startMs;
      if (openWaits ? !openWaits.has(failure) : waitedMs > DEADLINE_WITHOUT_JEST_MS) throw failure;
      const ms = pauseMs ?? Math.min(waitedMs / 10, PAUSE_MS_MAX);
      await (ms < 1 ? setImmediate() : setTimeout(ms));
    }
  } finally {
    openWaits?.delete(failure);
  }
}
