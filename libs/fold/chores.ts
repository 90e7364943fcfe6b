import { type BackoffShape, type Clock, type Logger, type Random, asFault, backoffMs } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';
import { FIRST_EPOCH, type StoredMark, type Views } from '@tidemark/views';
import type { Backlog } from './backlog.ts';
import type { StreamRevisions } from './totals/revisions.ts';

/** Does a part of the work. Returns the milliseconds until the next part; null: it is done. */
type Chore = (signal?: AbortSignal) => Promise<number | null>;

interface Pending {
  readonly name: string;
  readonly work: Chore;
  dueAtMs: number;
  failures: number;
}

/** Further chores are dropped. Their work is found again later. */
const CHORES_MAX = 10_000;
const RETRY: BackoffShape = { baseMs: 500, ceilingMs: 30_000 };

/** Background work that no change in the log triggers. One part of one chore runs at a time, in turn, so that folding is hardly slowed down. */
export class Chores {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #log: Pick<Logger, 'info' | 'warn'>;
  readonly #pending = new Map<string, Pending>();

  constructor({
    clock,
    random,
    log,
  }: {
    readonly clock: Clock;
    readonly random: Random;
    readonly log: Pick<Logger, 'info' | 'warn'>;
  }) {
    this.#clock = clock;
    this.#random = random;
    this.#log = log;
  }

  get size(): number {
    return this.#pending.size;
  }

  /** Does nothing if a chore with that name is pending. */
  add(name: string, work: Chore): void {
    if (this.#pending.size >= CHORES_MAX || this.#pending.has(name)) return;
    this.#pending.set(name, { name, work, dueAtMs: this.#clock.monotonic(), failures: 0 });
  }

  nextDueMs(nowMs: number): number {
    let nextMs = Infinity;
    for (const { dueAtMs } of this.#pending.values()) nextMs = Math.min(nextMs, Math.max(0, dueAtMs - nowMs));
    return nextMs;
  }

  /** Runs one part of the chore that has waited longest, if one is due. A failed part is logged and tried again later. */
  async tick(signal?: AbortSignal): Promise<void> {
    const nowMs = this.#clock.monotonic();
    const chore = [...this.#pending.values()].find(({ dueAtMs }) => dueAtMs <= nowMs);
    if (!chore || signal?.aborted) return;
    this.#pending.delete(chore.name);
    try {
      const nextMs = await chore.work(signal);
      chore.failures = 0;
      if (nextMs === null) return;
      chore.dueAtMs = this.#clock.monotonic() + nextMs;
    } catch (thrown) {
      const fields = { chore: chore.name, reason: asFault(thrown).message };
      this.#log.warn(fields, 'background work failed and will be tried again');
      chore.dueAtMs = this.#clock.monotonic() + backoffMs(++chore.failures, RETRY, this.#random);
    }
    this.#pending.set(chore.name, chore);
  }
}

export interface SweepOptions {
  readonly opStore: OpStore;
  readonly views: Views;
  readonly backlog: Backlog;
  readonly wanted: StreamRevisions;
  readonly clock: Clock;
  /** Until the next sweep; null: there is none. */
  readonly sweepMs: number | null;
  readonly onRead: (stream: string, mark: StoredMark) => void;
  /** Called for streams that ever had a retired epoch: a worker that was paused may have written rows to it again. */
  readonly onRetired: (stream: string) => void;
}

/** Marks compared in one part of the sweep. */
const MARKS_MAX = 100;
const PAGE_PAUSE_MS = 50;

/**
 * Compares every mark with the head of its stream, page by page, and queues the streams that need work although no change names them: burned
 * seqs at the end of a stream, holes, skipped seqs, a lost change, or a view of older reducers. Streams without a mark come from the feed.
 */
export function sweepOf(options: SweepOptions): Chore {
  const { opStore, views, backlog, wanted, clock, sweepMs, onRead, onRetired } = options;
  let after: string | null = null;
  return async () => {
    // Queued work comes first.
    if (backlog.room < MARKS_MAX) return PAGE_PAUSE_MS * 10;
    const marks = await views.marks(after, MARKS_MAX);
    for (const { stream, mark } of marks) {
      onRead(stream, mark);
      if (mark.epoch > FIRST_EPOCH) onRetired(stream);
      const head = await opStore.head(stream);
      const { foldedThrough, skipped } = mark.watermark;
      const isOutdated = wanted.order(stream, mark.revisions) === 'newer' || mark.notes?.hasLostOps;
      if (head > foldedThrough || skipped.length > 0 || isOutdated || (await views.build(stream)) !== null)
        backlog.add(stream, head, clock.monotonic());
    }
    after = marks.length < MARKS_MAX ? null : marks.at(-1)!.stream;
    return after === null ? sweepMs : PAGE_PAUSE_MS;
  };
}
