import { asFault, type Clock, Fault, type Sleeper, WaitQueue } from '@tidemark/kernel';
import type { IndexedOpStore, StreamHead } from '@tidemark/op-store';
import type { Feed, FeedBatch, FeedChange } from '../port.ts';

/**
 * Calls `ring` soon after an append of any process, until it is closed. null, or the fault `unavailable`: there are no such notifications.
 * Best effort: a call may be late, unnecessary or missing.
 */
export type Bell = (ring: () => void) => Promise<{ close(): Promise<void> } | null>;

export interface OpStoreFeedOptions {
  readonly opStore: IndexedOpStore;
  readonly clock: Clock;
  readonly sleeper: Sleeper;
  /** Notifications of appends: the store's own, or those of a broker. The log is polled as well. */
  readonly bells?: readonly Bell[];
  /** First wait after a change; doubles while nothing changes, up to pollMsMax. */
  readonly pollMsMin?: number;
  /** Default: 100, or 1000 with notifications. */
  readonly pollMsMax?: number;
  /** How often every stream is named again. Bounds how long a missed change stays unnoticed. */
  readonly passMs?: number;
}

const POLL_MS_MIN = 2;
const POLL_MS_MAX = 100;
const NOTIFIED_POLL_MS_MAX = 1000;
const PASS_MS = 60_000;

/** A feed that reads the log itself. Closing it leaves the store open. */
export async function connectOpStoreFeed(options: OpStoreFeedOptions): Promise<Feed> {
  const { bells = [], pollMsMin = POLL_MS_MIN, passMs = PASS_MS } = options;
  const appends = new WaitQueue();
  const watches = await watchesOf(bells, () => appends.wakeAll());
  const pollMsMax = options.pollMsMax ?? (watches.length > 0 ? NOTIFIED_POLL_MS_MAX : POLL_MS_MAX);
  return new OpStoreFeed({ ...options, appends, watches, pollMsMin, pollMsMax, passMs });
}

interface Watch {
  close(): Promise<void>;
}

/** Of the notifications that are available. */
async function watchesOf(bells: readonly Bell[], ring: () => void): Promise<readonly Watch[]> {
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

type Parts = Required<Omit<OpStoreFeedOptions, 'bells'>> & {
  readonly appends: WaitQueue;
  readonly watches: readonly Watch[];
};

/** How far the pass over all streams is. */
type Pass =
  | { readonly kind: 'at'; readonly after: string | null }
  | { readonly kind: 'rests'; readonly untilMs: number };

/**
 * Names every stream once after a start and again every passMs, and between that the streams that change.
 *
 *     start ─▶ position ─▶ pass over all streams, page by page ─▶ rest ─▶ pass ...
 *                  └─────▶ changes since position, at every read
 *
 * A notification ends the wait between two polls; without one the log is polled often at first, and then less often.
 *
 * The position is taken before the first pass begins, so every stream is in the pass, among the changes, or both. Nothing is kept across
 * restarts, and nothing per stream in memory. After a fault it begins anew, since a position means nothing to a server that took over.
 */
class OpStoreFeed implements Feed {
  readonly #options: Parts;
  #position: string | null = null;
  #pass: Pass = { kind: 'at', after: null };
  #closed = false;

  constructor(options: Parts) {
    this.#options = options;
  }

  async read(max: number, waitMs: number, signal?: AbortSignal): Promise<FeedBatch> {
    const { clock, sleeper, appends, pollMsMin, pollMsMax } = this.#options;
    const endsAtMs = clock.monotonic() + waitMs;
    for (let pollMs = pollMsMin; ; pollMs = Math.min(2 * pollMs, pollMsMax)) {
      const seen = appends.wakes;
      const changes = await this.#poll(max).catch((thrown: unknown) => {
        [this.#position, this.#pass] = [null, { kind: 'at', after: null }];
        throw thrown;
      });
      const leftMs = endsAtMs - clock.monotonic();
      if (changes.length > 0 || leftMs <= 0 || signal?.aborted) return { changes, position: this.#position ?? '' };
      await appends.wait(sleeper, Math.min(pollMs, leftMs), signal, seen);
    }
  }

  /**
   * There is nothing to store: after a restart every stream is named again, whatever was checkpointed, and the mark of each stream shows
   * what is folded. So a checkpoint that came too early could not hide a change (FLD-9).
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

  /**
   * Changes come first. The pass gets the room that they leave, and at least one place, so that neither starves the other. The position
   * moves only after the store has answered everything, so a fault loses nothing.
   */
  async #poll(max: number): Promise<FeedChange[]> {
    this.#assertOpen();
    const { opStore } = this.#options;
    this.#position ??= await opStore.position();
    const forPass = this.#isPassDue() ? Math.max(1, Math.floor(max / 2)) : 0;
    const { changed, position } =
      max > forPass ? await opStore.changes(this.#position, max - forPass) : { changed: [], position: this.#position };
    const asked = forPass === 0 ? 0 : max - changed.length;
    const listed = asked === 0 ? [] : await opStore.streams(this.#passedThrough(), asked);
    this.#position = position;
    if (asked > 0) this.#pass = this.#passAfter(listed, asked);
    return [...changed, ...listed];
  }

  #isPassDue(): boolean {
    return this.#pass.kind === 'at' || this.#options.clock.monotonic() >= this.#pass.untilMs;
  }

  #passedThrough(): string | null {
    return this.#pass.kind === 'at' ? this.#pass.after : null;
  }

  #passAfter(listed: readonly StreamHead[], asked: number): Pass {
    const last = listed.at(-1);
    if (last !== undefined && listed.length === asked) return { kind: 'at', after: last.stream };
    return { kind: 'rests', untilMs: this.#options.clock.monotonic() + this.#options.passMs };
  }

  #assertOpen(): void {
    if (this.#closed) throw new Fault('unavailable', 'the feed is closed');
  }
}
