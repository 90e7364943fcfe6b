import { type Clock, type Sleeper, STILL_REBUILDING } from '@tidemark/kernel';
import type { Ready } from '@tidemark/wire/responses';
import { Problem, type Progress } from '../kit/terminal.ts';

export const READY_MS_MAX = 60_000;
const POLL_MS = 50;
/** Each probe makes a rebuilding worker read its marks. */
const REBUILD_POLL_MS = 500;
const PROBE_MS_MAX = 10_000;
/** A terminal shows one line of progress, which has no room for the words before the stream and its seq. */
const BEFORE_PROGRESS = new RegExp(`.*${RegExp.escape(STILL_REBUILDING)}`);

export interface ReadyWaitOptions {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly sleeper: Sleeper;
  readonly report: Progress;
}

/**
 * Waits for a service's `/readyz`, and reports why it is not ready. A rebuild takes as long as the log needs, and would
 * be abandoned with its worker, so its time does not count. For any other reason, it gives up after a minute.
 */
export async function waitUntilReady(app: string, url: string, options: ReadyWaitOptions): Promise<void> {
  const { clock, sleeper, report } = options;
  let sinceMs = clock.monotonic();
  let why = 'no answer';
  while (clock.monotonic() - sinceMs < READY_MS_MAX) {
    const reasons = await fetchReasons(url);
    if (reasons?.length === 0) return;
    why = reasons?.join('; ') ?? why;
    report(`waiting for ${app}: ${why.replace(BEFORE_PROGRESS, 'rebuilding')}`);
    const isRebuilding = reasons?.some((reason) => reason.includes(STILL_REBUILDING));
    if (isRebuilding) sinceMs = clock.monotonic();
    await sleeper.sleep(isRebuilding ? REBUILD_POLL_MS : POLL_MS);
  }
  throw notReady(app, why);
}

export const notReady = (app: string, why: string): Problem =>
  new Problem(`${app} is not ready after ${READY_MS_MAX / 1000} s: ${why}`);

/** Returns why the service is not ready: an empty list if it is, and null if it does not answer. */
async function fetchReasons(url: string): Promise<string[] | null> {
  try {
    const response = await fetch(`${url}/readyz`, { signal: AbortSignal.timeout(PROBE_MS_MAX) });
    const { status, checks = {} } = (await response.json()) as Ready;
    if (response.ok) return [];
    const failed = Object.entries(checks).filter(([, result]) => result !== 'ok');
    return failed.length === 0 ? [status] : failed.map(([check, result]) => `${check}: ${result}`);
  } catch {
    return null;
  }
}
