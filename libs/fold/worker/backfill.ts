import { type Logger, type Runtime, asFault } from '@tidemark/kernel';
import type { Views } from '@tidemark/views';

const RETRY_MS = 30_000;
/** The pause after a page, as a multiple of the time that the page took. */
const REST_FACTOR = 3;

/** Reads the rows of an earlier release once, beside the fold, so that no failover has to search them. */
export async function backfillSeqBounds(
  { views, clock, sleeper }: Runtime & { readonly views: Views },
  log: Pick<Logger, 'info' | 'warn'>,
  signal: AbortSignal,
): Promise<void> {
  let hasWorked = false;
  while (!signal.aborted) {
    const startedAtMs = clock.monotonic();
    try {
      if (!(await views.backfillSeqBounds?.())) break;
      if (!hasWorked) log.info({}, 'recording the seq bounds of existing documents');
      hasWorked = true;
      await sleeper.sleep(REST_FACTOR * (clock.monotonic() - startedAtMs), signal);
    } catch (thrown) {
      log.warn({ reason: asFault(thrown).message }, 'recording seq bounds failed and will be retried');
      await sleeper.sleep(RETRY_MS, signal);
    }
  }
  if (hasWorked && !signal.aborted) log.info({}, 'seq bounds are complete');
}
