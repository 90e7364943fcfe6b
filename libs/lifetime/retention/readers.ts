import { asFault, Fault, highest, lowest } from '@tidemark/kernel';
import type { StreamEnd, StreamLifetime, StreamOrder } from '@tidemark/op-store';
import { awaitsTimeline, type ViewState, type Views, type StoredMark } from '@tidemark/views';
import { changeEach, readLifetimes, restingPagesOf } from '../pages.ts';
import { changeLog, changeStream, enabledLog, type LifetimeOptions } from '../options.ts';
import { Gone } from '../read/whole-log.ts';
import { type Holder, holdersOf } from './due.ts';

export const LEASE_SECS_MAX = 30 * 86_400;
const NAMES_MAX = 100;

export interface StreamHolders {
  readonly stream: string;
  readonly head: bigint;
  readonly floor: bigint;
  readonly holders: readonly Holder[];
}

/** Manages the readers and folds that keep ops in the database (LIF-4). */
export class NamedReaders {
  readonly #options: LifetimeOptions;

  constructor(options: LifetimeOptions) {
    this.#options = options;
  }

  /**
   * Keeps the ops above `through` from being cut until the returned time. Throws {@link Gone}, `not_found`, or
   * `conflict` if the log has no retention or the stream has too many readers.
   */
  async hold(stream: string, name: string, through: bigint, leaseMs: number): Promise<number> {
    const { database, lifetime, clock } = this.#options;
    await enabledLog(lifetime);
    if ((await database.head(stream)) === 0n) throw new Fault('not_found', 'the stream has no ops yet');
    const untilMs = clock.now() + leaseMs;
    await changeStream(lifetime, stream, (state) => {
      if (highest(through, state.erasedThrough) < state.ruleDeletedThrough) throw new Gone(state);
      const others = state.readers.filter((reader) => reader.name !== name && reader.untilMs > clock.now());
      if (others.length >= NAMES_MAX)
        throw new Fault(
          'conflict',
          `the stream has ${NAMES_MAX} named readers: remove an unused one, or let its lease end`,
        );
      return { readers: [...others, { name, through, untilMs }] };
    });
    return untilMs;
  }

  /** Ends the reader's lease. It is idempotent. */
  async release(stream: string, name: string): Promise<void> {
    await changeStream(this.#options.lifetime, stream, ({ readers }) => {
      const others = readers.filter((reader) => reader.name !== name);
      return others.length < readers.length ? { readers: others } : null;
    });
  }

  /** Unregisters a fold. One that is still running registers again. Throws `not_found` if it is not registered. */
  async removeFold(name: string): Promise<void> {
    await changeLog(this.#options.lifetime, ({ folds }) => {
      if (!folds.includes(name)) throw new Fault('not_found', `no fold is registered as ${JSON.stringify(name)}`);
      return { folds: folds.filter((fold) => fold !== name) };
    });
  }

  /**
   * Lists the registered folds and, from a page of `limit` streams, those that have a rule or a reader. `next` is null
   * on the last page.
   */
  async list(after: string | null, limit: number, order?: StreamOrder) {
    const { database, lifetime, clock } = this.#options;
    const { folds } = await enabledLog(lifetime);
    const page = await database.streams(after, limit, order);
    const streams: StreamHolders[] = [];
    const states = await lifetime.streams(page.map(({ stream }) => stream));
    for (const [nth, { stream, head }] of page.entries()) {
      const state = states[nth]!;
      if (state.version > 0n)
        streams.push({ stream, head, floor: state.floor, holders: holdersOf(state, folds, clock.now()) });
    }
    return { folds, streams, next: page.length < limit ? null : (page.at(-1)?.stream ?? null) };
  }
}

/** How soon a fold notices that a relay has turned retention on, and tries again after a fault. */
const REGISTER_POLL_MS = 10_000;
/** Retention needs up to two runs to give a new stream a lifetime. A stream without a rule never gets one. */
const FOLDED_REPORTS = 3;
/** Further streams wait for the next full report. */
const FOLDED_MAX = 100_000;
const PAGE_STREAMS = 100;

/** Registers a fold, and tells the log how far it has folded. */
export class FoldReporter {
  readonly #options: LifetimeOptions;
  readonly #name: string;
  readonly #views: Pick<Views, 'marks' | 'marksOf' | 'flush'>;
  readonly #streamRestMs: number;
  /** Streams that this worker has folded, with the number of reports that will still include them. */
  readonly #folded = new Map<string, number>();
  #fullReportAtMs = -Infinity;
  /** Where a full report that has failed continues. */
  #resumeAfter: string | null = null;
  /** The rules of the last scan that retention has finished. */
  #scannedRules = '';
  /**
   * The watermarks of the previous pass that are not reported yet. Only these are reported, because a failover may
   * still undo the newest ones.
   */
  readonly #before = new Map<string, bigint>();
  #isNeeded = false;
  /** The base of the log's newest timeline. */
  #base = 0n;
  /** Whether the fold has tried to register. Without retention its log may be read-only, so it tries only once. */
  #hasTried = false;

  /** After a report of all streams, only changed ones are reported for `streamRestMs` times their number. */
  constructor(
    options: LifetimeOptions,
    name: string,
    views: Pick<Views, 'marks' | 'marksOf' | 'flush'>,
    streamRestMs = 0,
  ) {
    this.#options = options;
    this.#name = name;
    this.#views = views;
    this.#streamRestMs = streamRestMs;
  }

  /** Includes the stream in the next reports. */
  folded(stream: string): void {
    if (this.#isNeeded && this.#streamRestMs > 0 && this.#folded.size < FOLDED_MAX)
      this.#folded.set(stream, FOLDED_REPORTS);
  }

  async run(everyMs: number, signal: AbortSignal): Promise<void> {
    const { sleeper, log } = this.#options;
    let problem = '';
    while (!signal.aborted) {
      const isDone = await this.report(signal).catch((thrown: unknown) => {
        const { code, message: reason } = asFault(thrown);
        if (reason !== problem && (this.#isNeeded || (!this.#hasTried && code !== 'unavailable')))
          log.warn(
            { reason },
            'this fold cannot tell retention which ops it needs: it must be able to write to the log',
          );
        problem = reason;
      });
      await sleeper.sleep(isDone ? everyMs : REGISTER_POLL_MS, signal);
    }
  }

  /** Runs one pass. Returns false if retention has never run, in which case the fold is at most registered. */
  async report(signal?: AbortSignal): Promise<boolean> {
    const { lifetime } = this.#options;
    const name = this.#name;
    const log = await lifetime.log();
    if (log === null) return false;
    this.#base = log.bases.at(-1) ?? 0n;
    this.#isNeeded = log.firstRunMs !== null || log.run > 0;
    if (!log.folds.includes(name) && (this.#isNeeded || !this.#hasTried)) {
      this.#hasTried = true;
      await changeLog(lifetime, ({ folds }) => (folds.includes(name) ? null : { folds: [...folds, name] }));
    }
    if (!this.#isNeeded) return false;
    if (log.scan && log.scan.endedAtMs !== null && log.scan.rules !== this.#scannedRules) {
      // New rules have given idle streams a lifetime, and this fold holds their ops until it reports them.
      this.#scannedRules = log.scan.rules;
      this.#fullReportAtMs = -Infinity;
      this.#resumeAfter = null;
    }
    if (this.#options.clock.monotonic() >= this.#fullReportAtMs) await this.#reportAll(signal);
    else await this.#reportChanged(signal);
    for (const [stream, reports] of this.#folded) {
      if (reports > 1) this.#folded.set(stream, reports - 1);
      else this.#folded.delete(stream);
    }
    return true;
  }

  async #reportAll(signal: AbortSignal | undefined): Promise<void> {
    this.#fullReportAtMs = this.#options.clock.monotonic();
    const from = this.#resumeAfter;
    // A page that fails twice must not hold up the streams before it.
    this.#resumeAfter = null;
    const list = (after: string | null, limit: number) => this.#views.marks(after ?? from, limit);
    for await (const page of restingPagesOf(this.#options, list, signal)) {
      this.#fullReportAtMs += this.#streamRestMs * page.length;
      await this.#reportPage(page);
      this.#resumeAfter = page.at(-1)!.stream;
    }
    this.#resumeAfter = null;
  }

  async #reportChanged(signal: AbortSignal | undefined): Promise<void> {
    const streams = [...new Set([...this.#folded.keys(), ...this.#before.keys()])];
    for (let at = 0; at < streams.length && !signal?.aborted; at += PAGE_STREAMS)
      await this.#reportPage(await this.#views.marksOf(streams.slice(at, at + PAGE_STREAMS)));
  }

  async #reportPage(page: readonly ViewState[]): Promise<void> {
    const name = this.#name;
    // Once their ops are deleted, the views are the only copy of what these marks cover.
    await this.#views.flush?.();
    const reached = new Map<string, bigint>();
    // Projections that have paused need the ops since then.
    const neededAfter = ({ watermark, notes }: StoredMark) => notes?.pausedAt ?? watermark.foldedThrough;
    for (const { stream, mark, build } of page)
      reached.set(stream, lowest(neededAfter(mark), neededAfter(build ?? mark)));
    for (const { stream, build } of page) if (build?.notes?.tellsVoids) reached.set(stream, 0n);
    // After lost commits, the rebuild that repairs the view needs all ops.
    for (const { stream, mark } of page) if (awaitsTimeline(mark, this.#base)) reached.set(stream, 0n);
    const reportedIn = ({ folds }: StreamLifetime) => folds.find((fold) => fold.name === name)?.through ?? 0n;
    const states = await readLifetimes(this.#options, [...reached.keys()]);
    for (const { stream, erasedThrough } of await this.#findErasuresToFollow(page, states))
      reached.set(stream, lowest(reached.get(stream)!, erasedThrough));
    await changeEach(this.#options, states, (state, stream) => {
      const through = lowest(reached.get(stream)!, this.#before.get(stream) ?? reportedIn(state));
      if (state.version === 0n || through === reportedIn(state)) return null;
      return { folds: [...state.folds.filter((fold) => fold.name !== name), { name, through }] };
    });
    for (const [stream, state] of states) {
      const now = reached.get(stream)!;
      if (state.version > 0n && now !== reportedIn(state)) this.#before.set(stream, now);
      else this.#before.delete(stream);
    }
  }

  /** To follow an erasure, a fold needs all ops after it, even those that it has folded already. */
  async #findErasuresToFollow(
    page: readonly ViewState[],
    states: ReadonlyMap<string, StreamLifetime>,
  ): Promise<StreamEnd[]> {
    const missed = page.filter(({ stream, mark }) => {
      const { erasedThrough, ruleDeletedThrough } = states.get(stream)!;
      return erasedThrough > (mark.notes?.erasedThrough ?? 0n) && erasedThrough >= ruleDeletedThrough;
    });
    const ends = missed.length > 0 ? await this.#options.database.ends(missed.map(({ stream }) => stream)) : [];
    return ends.filter(({ endsViews }) => endsViews);
  }
}
