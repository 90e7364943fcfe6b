import { asFault, type Logger, type Sleeper } from '@tidemark/kernel';
import type { LogTransfer } from '@tidemark/op-store';
import { parseStreamName } from '@tidemark/wire';

export interface TellingOptions {
  readonly transfer: Pick<LogTransfer, 'streams'>;
  readonly log: Pick<Logger, 'info' | 'warn'>;
  readonly sleeper: Sleeper;
}

const RETRY_MS = 60_000;

/** Repeats an attempt to tell the broker of `what` the log has, until the signal aborts. Never rejects. */
export async function tellBroker(
  { log, sleeper }: TellingOptions,
  what: string,
  attempt: () => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      return await attempt();
    } catch (thrown) {
      const { code, message: reason } = asFault(thrown);
      // On DynamoDB a relay may lack the permission to list streams. It cannot erase them either.
      if (code === 'misconfigured') return log.info({ reason }, `this relay cannot look for ${what}`);
      log.warn({ reason }, `ingest may not know of ${what} yet: retrying`);
      await sleeper.sleep(RETRY_MS, signal);
    }
  }
}

/** Yields the streams that are named like tables, page by page. It ends early if the signal aborts. */
export async function* listTables(
  { transfer, sleeper }: TellingOptions,
  signal: AbortSignal,
): AsyncGenerator<string[]> {
  for await (const page of transfer.streams()) {
    yield page.filter((stream) => parseStreamName(stream) !== null);
    // SQLite reads without a pause, so requests get their turn here.
    await sleeper.sleep(1, signal);
    if (signal.aborted) return;
  }
}
