import { asFault, type Clock, Fault, type Sleeper, WaitQueue } from '@tidemark/kernel';
import type { IndexedOpStore } from '@tidemark/op-store';
import type { Feed, FeedBatch } from '../port.ts';

/**
 * Calls `ring` soon after an append of any process, until it is closed. null, or the fault `unavailable`: there are no
 * such notifications. Best effort: a call may be late, unnecessary or missing.
 */
export type WatchAppends = (ring: () => void) => Promise<{ close(): Promise<void> } | null>;

export interface OpStoreFeedOptions {
  readonly opStore: IndexedOpStore;
  readonly clock: Clock;
  readonly sleeper: Sleeper;
  /** Notifications of appends: the store's own, or those of a broker. The log is polled as well. */
  readonly bells?: readonly WatchAppends[];
  /** First wait after a change; doubles up to pollMsMax. Default: 2, or 250 with notifications. */
  readonly pollMsMin?: number;
  /** Default: 100, or 1000 with notifications. */
  readonly pollMsMax?: number;
}

const POLL_MS_MIN = 2;
const POLL_MS_MAX = 100;
const NOTIFIED_POLL_MS_MIN = 250;
const NOTIFIED_POLL_MS_MAX = 1000;

/** A feed that reads the log itself. Closing it leaves the store open. */
export async function connectOpStoreFeed(options: OpStoreFeedOptions): Promise<Feed> {
  const { bells = [] } = options;
  const appends = new WaitQueue();
  const watches = await watchesOf(bells, () => appends.wakeAll());
  const pollMsMin = options.pollMsMin ?? (watches.length > 0 ? NOTIFIED_POLL_MS_MIN : POLL_MS_MIN);
  const pollMsMax = options.pollMsMax ?? (watches.length > 0 ? NOTIFIED_POLL_MS_MAX : POLL_MS_MAX);
  return new OpStoreFeed({ ...options, appends, watches, pollMsMin, pollMsMax });
}

interface Watch {
  close(): Promise<void>;
}

/** Returns the watches of the notifications that are available. */
async function watchesOf(bells: readonly WatchAppends[], ring: () => void): Promise<readonly Watch[]> {
  const watches: Watch[] = [];
  for (const bell of bells) {
    try {
      const watch = await bell(ring);
      if (watch !== null) watches.push(watch);
    } catch (thrown) {
      if (asFault(thrown).code !== 'unavailable') throw thrown;
    }
  }
  return watches;
}

type Options = Required<Omit<OpStoreFeedOptions, 'bells'>> & {
  readonly appends: WaitQueue;
  readonly watches: readonly Watch[];
};

/**
 * Names the streams that change after its first read. That read takes a position and asks for a pass, so every stream
 * is in the pass, among the changes, or both.
 *
 * A notification ends the wait between two polls; without one the log is polled often at first, and then less often.
 *
 * Nothing is kept across restarts, and nothing per stream in memory. After a fault it begins anew, since a position
 * means nothing to a server that took over.
 */
class OpStoreFeed implements Feed {
  readonly #options: Options;
  #position: string | null = null;
  /** The count of notifications before the last poll, if that poll took all changes and others will be notified. */
  #drainedAt: number | null = null;
  #closed = false;

  constructor(options: Options) {
    this.#options = options;
  }

  async read(max: number, waitMs: number, signal?: AbortSignal): Promise<FeedBatch> {
    const { clock, sleeper, appends, pollMsMin, pollMsMax } = this.#options;
    const endsAtMs = clock.monotonic() + waitMs;
    if (this.#drainedAt !== null && waitMs > 0)
      await appends.wait(sleeper, Math.min(pollMsMin, waitMs), signal, this.#drainedAt);
    for (let pollMs = pollMsMin; ; pollMs = Math.min(2 * pollMs, pollMsMax)) {
      const seen = appends.wakes;
      const from = this.#position;
      const batch = await this.#poll(max).catch((thrown: unknown) => {
        this.#position = null;
        throw thrown;
      });
      const leftMs = endsAtMs - clock.monotonic();
      if (batch.changes.length > 0 || batch.needsPass || leftMs <= 0 || signal?.aborted) return batch;
      // An empty page that moves the position may be followed by changes whose notification has passed.
      if (batch.position !== from) continue;
      await appends.wait(sleeper, Math.min(pollMs, leftMs), signal, seen);
    }
  }

  /**
   * There is nothing to store: after a restart a pass looks at every stream, whatever was checkpointed, and the mark of
   * each stream shows what is folded. So a checkpoint that came too early could not hide a change (FLD-9).
   */
  async checkpoint(): Promise<void> {}

  share(): null {
    return null;
  }

  async ping(): Promise<void> {
    this.#assertOpen();
    await this.#options.opStore.ping();
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    for (const watch of this.#options.watches) await watch.close();
    this.#options.appends.wakeAll();
  }

  async #poll(max: number): Promise<FeedBatch> {
    this.#assertOpen();
    const { opStore, appends, watches } = this.#options;
    const seen = appends.wakes;
    this.#drainedAt = null;
    if (this.#position === null) {
      this.#position = await opStore.position();
      return { changes: [], position: this.#position, needsPass: true };
    }
    const { changed, position, isLast } = await opStore.changes(this.#position, max);
    this.#position = position;
    if (isLast && watches.length > 0) this.#drainedAt = seen;
    return { changes: changed, position };
  }

  #assertOpen(): void {
    if (this.#closed) throw new Fault('unavailable', 'the feed is closed');
  }
}
