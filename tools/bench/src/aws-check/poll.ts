import { setTimeout as sleep } from 'node:timers/promises';

const WAIT_SECS = 120;

/** Resolves once `isDone` does with true. Rejects after two minutes, and names `what` it waited for. */
export async function poll(what: string, isDone: () => Promise<boolean>, everyMs = 1000): Promise<void> {
  const endMs = Date.now() + WAIT_SECS * 1000;
  while (!(await isDone())) {
    if (Date.now() > endMs) throw new Error(`timed out after ${WAIT_SECS} s waiting for ${what}`);
    await sleep(everyMs);
  }
}
