import { BatchSize, type Clock, Fault, type Logger, LruMap, type Tracer } from '@tidemark/kernel';
import type { Layouts, OpStore } from '@tidemark/op-store';
import {
  FIRST_EPOCH,
  type StoredMark,
  type Views,
  noteLogEnd,
  startOfEpoch,
  updateMark,
  NO_REVISIONS,
  type ReducerRevisions,
  notesOf,
} from '@tidemark/views';
import { isDeepStrictEqual } from 'node:util';
import { BuildApplier, type BuildProgress } from './build-applier.ts';
import { EpochApplier, type EpochTurn } from './epoch-applier.ts';
import { HoleApplier, type StepCounts, someSkipped } from './holes.ts';
import { withDomains } from '../epochs/mark-notes.ts';
import { MarkSaver } from '../epochs/mark-saver.ts';
import { OpApplier } from './op-applier.ts';
import { PausedRuns } from './page-run.ts';
import { isOutdated } from '../epochs/epoch-step.ts';
import { type ComparedMark, compareWithLog } from '../epochs/lost-commits.ts';
import { type LostRecordsOptions, rebuildForLostRecords } from '../epochs/lost-records.ts';
import { dueErasures, missedErasure } from '../epochs/missed-erasure.ts';
import { Rebuilds, type RebuildsOptions, canRebuild } from '../epochs/rebuilds.ts';
import { ANY_DOMAIN, type Reducers } from '../reducers/reducer.ts';
import type { FoldMetrics } from '../report.ts';
import type { FoldTimelines } from '../epochs/restores.ts';
import { RowSearches } from '../epochs/row-searches.ts';
import { without } from '../watermark/seq-ranges.ts';
import type { StreamRevisions } from '../code/stream-revisions.ts';
import { hasReducersOf } from '../totals/revisions.ts';
import type { Emitter } from '../emit/emitter.ts';
import { withCodeOf } from '../epochs/relabel.ts';
import { totalsOf } from '../totals/epoch-totals.ts';
import { OrderedFolds } from '../ordered/ordered-folds.ts';
import { VoidRecords } from '../emit/void-records.ts';
import { emptyWatermark } from '../watermark/watermark.ts';
import type { Projections } from '../projections/projections.ts';
import { isEdited, isMixed } from '../code/edits.ts';

export interface StreamApplierOptions extends Pick<RebuildsOptions, 'partitions'> {
  readonly opStore: OpStore;
  readonly timelines?: FoldTimelines | undefined;
  readonly views: Views;
  readonly reducers: Reducers;
  readonly projections?: Projections | undefined;
  readonly emitter: Emitter;
  readonly layouts: Layouts;
  /** The revisions of the reducers. */
  readonly revisions: ReducerRevisions;
  readonly wanted: StreamRevisions;
  readonly clock: Clock;
  readonly log: Pick<Logger, 'info' | 'warn'>;
  readonly metrics: FoldMetrics;
  readonly tracer: Tracer;
  readonly pageOpsMax: number;
  readonly backlogPageOpsMax?: number | undefined;
  readonly rangesMax: number;
  readonly legacyGraceMs: number;
  readonly groupBytesMax?: number;
  /** Called after each save of a shown mark, and after a switch to another epoch. */
  readonly onSaved: (stream: string, mark: StoredMark) => void;
  /** Called with each shown mark that is read. */
  readonly onRead: (stream: string, mark: StoredMark) => void;
  /** Called after each page; lets other work of the process run. */
  readonly yieldNow: () => Promise<void>;
  /** Called before the turn of a backlog; resolves in the next turn of the event loop. */
  readonly giveWay?: () => Promise<void>;
}

export type StreamTurn = Pick<EpochTurn, 'head' | 'holes' | 'signal'>;

/**
 * `served`: folded through the given head, or refused for good. `more`: the turn's pages are used up. `held`: something
 * above the mark is missing, and may still arrive. `others`: workers with other reducers have to fold it.
 */
export interface StreamProgress {
  readonly kind: 'served' | 'more' | 'held' | 'others';
  readonly mark: StoredMark;
  readonly ops: number;
  readonly reason: string;
}

/** Follow-up work for the worker. What a failed turn had found is found again by its retry. */
export interface Due {
  /** A build has to be started or continued. */
  build?: true;
  /** The stream has switched, so the builds of the table's other streams should follow at once. */
  siblings?: true;
  /** Rows of retired epochs may have to be deleted. */
  drop?: true;
  /** The stream needs a turn at that time of the monotonic clock, even if no change names it. */
  turn?: { readonly head: bigint; readonly atMs: number };
  /** This shown mark needs a warning: its totals cannot be replaced by those of the table file. */
  kept?: StoredMark;
}

/** Per-stream cache. A mark that others have advanced costs a conflict, nothing else. */
interface RecentStream {
  mark: StoredMark;
  /** How the log compared with the mark when that was read. */
  readonly log: ComparedMark['log'];
  /** When to check again for a build and for late ops, on the monotonic clock. */
  checkAtMs: number;
  checks: number;
  /** When a turn last ended with newly skipped seqs, on the monotonic clock. */
  skippedAtMs: number;
}

/** A long stream gives way to the others after this many pages. */
const PAGES_PER_TURN = 4;
const RECENT_MAX = 10_000;
/** Few are kept, because their ids are long. */
const REFUSED_MAX = 1000;
const CHECK_MS = 10_000;
/** After a skip the pause between checks begins with this, and doubles up to CHECK_MS. */
const FIRST_CHECK_MS = 1000;

/**
 * Folds one stream: into the shown epoch if it was folded with this worker's code, otherwise into a new epoch next to
 * it.
 */
export class StreamApplier {
  readonly rebuilds: Rebuilds;
  readonly #options: StreamApplierOptions;
  /** The streams folded last, so that a busy stream's mark is not read for every change. */
  #recent = new LruMap<string, RecentStream>(RECENT_MAX);
  readonly #shown: EpochApplier;
  /** Folds a shown epoch that was folded without the reducer of undeclared domains, as by 0.1.0. */
  readonly #declaredOnly: EpochApplier;
  readonly #holes: HoleApplier;
  readonly #lostRecords: LostRecordsOptions;
  readonly #builds: BuildApplier;
  readonly #folds: OrderedFolds;
  readonly #paused: PausedRuns;
  readonly #pageSize: BatchSize;
  /** Streams already logged as left to other workers. */
  readonly #loggedOthers = new Set<string>();
  /** The epochs whose totals were logged as having deleted ops. */
  readonly #loggedDeleted = new LruMap<string, number>(RECENT_MAX);
  readonly #refused = new Set<string>();

  constructor(options: StreamApplierOptions) {
    this.#options = options;
    this.#pageSize = new BatchSize(options.clock, options.pageOpsMax, options.backlogPageOpsMax);
    const { metrics } = options;
    const voids = new VoidRecords(options);
    this.rebuilds = new Rebuilds({ ...options, voids });
    const folds = new OrderedFolds({ ...options, voids });
    this.#folds = folds;
    const shownSaver = new MarkSaver({ ...options, folds });
    const paused = new PausedRuns({ ...options, folds });
    this.#paused = paused;
    const applierOptions = {
      ...options,
      folds,
      paused,
      rebuilds: this.rebuilds,
      searches: new RowSearches(options.views, options.log),
      ops: new OpApplier({ ...options, saver: shownSaver }),
      saver: shownSaver,
      count: countsOf(metrics),
    };
    this.#shown = new EpochApplier(applierOptions);
    const reducers = options.reducers.without(ANY_DOMAIN);
    this.#declaredOnly = new EpochApplier({
      ...applierOptions,
      ops: new OpApplier({ ...options, reducers, saver: shownSaver }),
    });
    this.#holes = new HoleApplier(applierOptions);
    this.#lostRecords = applierOptions;
    const saver = new MarkSaver({ ...options, folds, metrics: { conflict: () => metrics.conflict() }, onSaved() {} });
    const replay = {
      ...applierOptions,
      saver,
      ops: new OpApplier({ ...options, saver }),
      count: replayCountsOf(metrics),
    };
    const [epochs, holes] = [new EpochApplier(replay), new HoleApplier(replay)];
    this.#builds = new BuildApplier({ ...applierOptions, epochs, holes, pageSize: this.#pageSize });
  }

  /** Runs one turn. It throws what the stores throw, and the next turn continues at the last saved mark. */
  async fold(stream: string, turn: StreamTurn): Promise<StreamProgress & { readonly due: Due }> {
    const due: Due = {};
    return { ...(await this.#fold(stream, turn, due)), due };
  }

  async #fold(stream: string, turn: StreamTurn, due: Due): Promise<StreamProgress> {
    const recent = (await this.#remembered(stream, turn.head)) ?? (await this.#load(stream, due).catch(faultOfInvalid));
    if (recent instanceof Fault) return this.#refuse(stream, recent);
    const { mark } = recent;
    const { wanted } = this.#options;
    if (await this.#repeatErasure(stream, mark)) return { kind: 'more', mark, ops: 0, reason: '' };
    const step = await this.rebuilds.plan(stream, mark);
    const isLeftForGood = step.kind === 'leave' && step.why === 'reducers';
    if ((step.kind === 'fold' && step.keepsTotals) || (isLeftForGood && wanted.code.hasModule)) due.kept = mark;
    if (step.kind === 'fold' || (step.kind === 'start' && step.why === 'wrong'))
      return this.#foldShown(stream, recent, turn, due);
    // Other workers move this mark, so it is read again in each turn.
    this.#recent.delete(stream);
    const isServed = mark.watermark.foldedThrough >= turn.head;
    const progress = isLeftForGood ? null : await this.#rebuild(stream, mark, turn, due);
    if (progress !== null) return isServed ? { ...progress, kind: 'served' } : progress;
    // Each of two workers may run the shown epoch, and want to replace it.
    if (step.kind !== 'leave' && this.#applierOf(mark) === this.#shown && wanted.code.runs(mark))
      return this.#foldShown(stream, recent, turn, due);
    // A sweep begins when the workers that keep the epoch have gone.
    if (wanted.code.isKept(mark)) return { kind: 'served', mark, ops: 0, reason: '' };
    return this.#leaveToOthers(stream, mark, isServed);
  }

  /**
   * Erases in the views what was erased in the log. Returns true once another epoch is shown. Every turn does this
   * first, or it could add new events to erased states and totals.
   */
  async #repeatErasure(stream: string, mark: StoredMark): Promise<boolean> {
    const [through] = await dueErasures(this.#options, [{ stream, mark }]);
    if (!through || !(await this.rebuilds.erase(stream, through))) return false;
    this.#recent.delete(stream);
    return true;
  }

  /** Returns true if an erasure has taken records of events that stay. A build then emits them again. */
  repairErasedRecords(stream: string): Promise<boolean> {
    return rebuildForLostRecords(this.#lostRecords, stream, 'erasure');
  }

  /**
   * Reads every mark again before it is used. For after a failure of the stores: a failover may have undone the last
   * saves.
   */
  forgetMarks(): void {
    this.#recent = new LruMap(RECENT_MAX);
    this.#folds.forget();
    this.#paused.clear();
  }

  /** Forgets a cached mark that `shown` has replaced or flagged. Without new ops, no conflict would reveal that. */
  forgetStale(stream: string, shown: StoredMark): void {
    const cached = this.#recent.get(stream)?.mark ?? shown;
    const isFlaggedSince =
      (shown.notes?.needsRebuild && !cached.notes?.needsRebuild) ||
      (shown.notes?.lostCommits && !cached.notes?.lostCommits) ||
      (shown.version > cached.version && !isDeepStrictEqual(codeOf(shown), codeOf(cached)));
    if (cached.epoch < shown.epoch || isFlaggedSince) this.#recent.delete(stream);
  }

  /** A bounded part of the work on a build; `none` when there is none and none is due. */
  async foldBuild(stream: string, signal?: AbortSignal): Promise<BuildProgress & { readonly due: Due }> {
    const { clock, wanted, onSaved } = this.#options;
    const progress = await this.#builds.fold(stream, signal);
    if (progress.kind !== 'switched') return { ...progress, due: {} };
    const { mark } = progress;
    this.#recent.delete(stream);
    onSaved(stream, mark);
    const due: Due = { drop: true };
    if (mark.notes?.caughtUp) due.siblings = true;
    // The change that named a late op may have been served in the retired epoch.
    if (mark.watermark.skipped.length > 0 || isOutdated(stream, mark, wanted))
      due.turn = { head: mark.watermark.foldedThrough, atMs: clock.monotonic() };
    return { ...progress, due };
  }

  /** Streams that are not folded because the views cannot hold their ids; at most REFUSED_MAX. */
  get refused(): number {
    return this.#refused.size;
  }

  /**
   * Returns undefined if the mark has to be read. That includes when the log has lost folded ops, as in a failover,
   * since the stored mark may have lost them too.
   */
  async #remembered(stream: string, named: bigint): Promise<RecentStream | undefined> {
    const recent = this.#recent.get(stream);
    if (recent?.log === 'empty' && (await this.#options.opStore.head(stream)) > 0n) {
      await noteLogEnd(this.#options.views, stream, recent.mark, 0n);
      this.#recent.delete(stream);
      return undefined;
    }
    if (recent?.log !== 'whole') return recent;
    const { foldedThrough } = recent.mark.watermark;
    return named >= foldedThrough || (await this.#options.opStore.head(stream)) >= foldedThrough ? recent : undefined;
  }

  async #load(stream: string, due: Due): Promise<RecentStream> {
    const { views, onRead } = this.#options;
    const stored = (await views.mark(stream)) ?? (await this.#createMark(stream));
    const { mark, log } = await compareWithLog(this.#options, stream, stored);
    onRead(stream, mark);
    if (mark.epoch > FIRST_EPOCH) due.drop = true;
    await this.warnOfDeletedOps(stream, mark);
    return { mark, log, checkAtMs: -Infinity, checks: 0, skippedAtMs: -Infinity };
  }

  /** Warns once for each epoch with totals. */
  async warnOfDeletedOps(stream: string, mark: StoredMark): Promise<void> {
    const { opStore, log } = this.#options;
    if (mark.revisions.totals === null || (await canRebuild(opStore, stream, mark))) return;
    if (this.#loggedDeleted.get(stream) === mark.epoch) return;
    this.#loggedDeleted.set(stream, mark.epoch);
    log.warn(
      { stream },
      'ops were deleted from the log: the totals of the stream keep them, and cannot be changed or rebuilt',
    );
  }

  /**
   * A new stream's mark is stored before any row, so that only workers with the same reducer revisions fold its first
   * epoch. That epoch begins after the last erasure, since nobody misses erased ops.
   */
  async #createMark(stream: string): Promise<StoredMark> {
    const { opStore, views } = this.#options;
    const { revisions, declared } = await this.rebuilds.gate.firstRevisions(stream);
    // The change may name a stream that was deleted.
    if ((await opStore.head(stream)) === 0n) return { ...startOfEpoch(), epoch: FIRST_EPOCH, version: 0, revisions };
    const { watermark, notes } = startOfEpoch((await missedErasure(this.#options, stream, null)) ?? 0n);
    // Most streams have one domain, so this spares a further save.
    const [first] = await opStore.readAhead(stream, watermark.foldedThrough, 1);
    const met = withDomains({ ...notesOf({ notes }), domains: [] }, first ? [first.op?.domain] : []);
    const start = { watermark, notes: declared ? { ...met, declared } : withCodeOf(this.#options.wanted, met) };
    const saved = await views.saveMark(stream, FIRST_EPOCH, start.watermark, 0, revisions, start.notes);
    if (saved === 'saved') return { ...start, epoch: FIRST_EPOCH, version: 1, revisions };
    const mark = await views.mark(stream);
    if (mark !== null) return mark;
    throw new Fault('unavailable', `the watermark of stream ${JSON.stringify(stream)} disappeared while it was read`);
  }

  /** Trying again changes nothing, so the stream counts as served. */
  #refuse(stream: string, { message }: Fault): StreamProgress {
    if (!this.#refused.has(stream) && this.#refused.size < REFUSED_MAX) {
      this.#refused.add(stream);
      this.#options.log.warn({ stream, reason: message }, 'the stream is not folded: the views cannot store its id');
    }
    const mark = { watermark: emptyWatermark(), epoch: FIRST_EPOCH, version: 0, revisions: NO_REVISIONS };
    return { kind: 'served', mark, ops: 0, reason: message };
  }

  async #foldShown(stream: string, recent: RecentStream, turn: StreamTurn, due: Due): Promise<StreamProgress> {
    const pages = await this.#pagesOf(stream, turn.head - recent.mark.watermark.foldedThrough);
    const { kind, mark, ops } = await this.#shown.advance(stream, recent.mark, { ...turn, ...pages });
    if (mark.notes?.needsRebuild && !recent.mark.notes?.needsRebuild) recent.checkAtMs = -Infinity;
    if (without(mark.watermark.skipped, recent.mark.watermark.skipped).length > 0) {
      recent.skippedAtMs = this.#options.clock.monotonic();
      recent.checkAtMs = Math.min(recent.checkAtMs, recent.skippedAtMs + FIRST_CHECK_MS);
    }
    recent.mark = mark;
    const lateOps = kind === 'retired' ? null : await this.#check(stream, recent, turn.head, due);
    if (kind === 'retired' || lateOps === null) {
      this.#recent.delete(stream);
      return { kind: 'more', mark, ops, reason: '' };
    }
    // A mark that is not stored yet would keep the revisions of this moment.
    if (recent.mark.version > 0) this.#recent.set(stream, recent);
    const reason = `seq ${recent.mark.watermark.foldedThrough + 1n} is missing, and may still arrive`;
    return { kind: kind === 'through' ? 'served' : kind, mark: recent.mark, ops: ops + lateOps, reason };
  }

  /** The turn of a backlog is one page, as large as other streams allow. */
  async #pagesOf(stream: string, lagOps: bigint): Promise<Pick<EpochTurn, 'pagesMax' | 'pageOpsMax'>> {
    const size = this.#pageSize;
    if (size.large === size.small || lagOps <= size.small) {
      if (lagOps > 0n) size.noteSmallWrite(stream);
      return { pagesMax: PAGES_PER_TURN };
    }
    // Embedded stores block the process, so the short turns of this tick go first, and their readers are answered.
    await this.#options.giveWay?.();
    return { pagesMax: 1, pageOpsMax: size.of(stream) };
  }

  /**
   * Looks now and then for what no change announces: a build, and late ops. Returns how many late ops were folded, or
   * null if the epoch was retired.
   */
  async #check(stream: string, recent: RecentStream, named: bigint, due: Due): Promise<number | null> {
    const { clock, views } = this.#options;
    const nowMs = clock.monotonic();
    const { skipped } = recent.mark.watermark;
    const isLate = skipped.some(({ from, to }) => from <= named && named <= to);
    if (nowMs < recent.checkAtMs && !isLate) {
      // Of several changes only the highest is named, so this turn may be the only sign of a late op.
      if (skipped.length > 0) due.turn = { head: named, atMs: recent.checkAtMs };
      return 0;
    }
    const hasBuild = (await views.build(stream)) !== null;
    const ranges = someSkipped(recent.mark.watermark, named, recent.checks++);
    const { mark, ops } = await this.#holes.foldLate(stream, recent.mark, ranges);
    if (mark === null) return null;
    recent.mark = mark;
    if (hasBuild || mark.notes?.needsRebuild) due.build = true;
    const sinceSkipMs = nowMs - recent.skippedAtMs;
    recent.checkAtMs = nowMs + Math.min(CHECK_MS, Math.max(FIRST_CHECK_MS, sinceSkipMs));
    // The hole held back the checkpoint, and with it the next shards. So the feed is behind just when a late op is
    // likeliest.
    if (skipped.length > 0 && sinceSkipMs < CHECK_MS) due.turn = { head: named, atMs: recent.checkAtMs };
    return ops;
  }

  /**
   * Works on an epoch for our code or totals, which the shown one lacks. Returns null if that is up to other workers.
   */
  async #rebuild(stream: string, mark: StoredMark, turn: StreamTurn, due: Due): Promise<StreamProgress | null> {
    const { kind, ops, due: afterSwitch } = await this.foldBuild(stream, turn.signal);
    if (kind === 'others') return null;
    if (kind === 'refused') {
      due.drop = true;
      // Projections may have paused, and can go on now.
      if (mark.notes?.pausedAt !== undefined) due.turn = { head: turn.head, atMs: this.#options.clock.monotonic() };
      return this.#takeOver(stream, mark);
    }
    // The build continues even if no more changes arrive.
    Object.assign(due, afterSwitch, { build: true });
    // Readers need not wait for a long build. One that has reached the head is not outrun, so that it can be switched
    // to.
    const applier = kind === 'more' || kind === 'waiting' ? this.#applierOf(mark) : null;
    if (applier !== null) {
      const shown = await applier.advance(stream, mark, { ...turn, pagesMax: PAGES_PER_TURN });
      const isHeld = kind === 'waiting' && shown.kind === 'held';
      const reason = isHeld ? `seq ${shown.mark.watermark.foldedThrough + 1n} is missing, and may still arrive` : '';
      return { kind: isHeld ? 'held' : 'more', mark: shown.mark, ops: ops + shown.ops, reason };
    }
    if (kind === 'waiting')
      return {
        kind: 'held',
        mark,
        ops,
        reason: 'the rebuild for newer reducers is held back, or waits for other streams',
      };
    return {
      kind: kind === 'held' ? 'held' : 'more',
      mark,
      ops,
      reason: 'the rebuild for newer reducers waits for missing ops',
    };
  }

  /**
   * What can continue an outdated epoch: one that differs only in its totals or projections, or lacks only the reducer
   * of undeclared domains.
   */
  #applierOf(mark: StoredMark): EpochApplier | null {
    const { revisions } = mark;
    if (this.#options.wanted.code.leaves(mark)) return null;
    // Totals must go on. Without them, it is better to keep the earlier documents readable.
    const wouldMix = this.#options.reducers.all.some((reducer) => isEdited(reducer, mark) && !isMixed(reducer, mark));
    if (wouldMix && totalsOf(revisions) === null) return null;
    if (hasReducersOf(this.#options.revisions, revisions)) return this.#shown;
    const declared = new Map([...this.#options.revisions].filter(([domain]) => domain !== ANY_DOMAIN));
    return hasReducersOf(declared, revisions) ? this.#declaredOnly : null;
  }

  /**
   * A view that cannot be rebuilt is kept, and our reducers fold new ops into it: readers keep documents that the log
   * cannot reproduce.
   */
  async #takeOver(stream: string, mark: StoredMark): Promise<StreamProgress> {
    const { views, wanted, log, revisions: reducers } = this.#options;
    // A total or projection that began now would lack the earlier events.
    const projections = wanted.projections.adopt(stream, mark.revisions);
    const revisions = { ...mark.revisions, reducers, ...(projections && { projections }) };
    // Only a new revision accepts new rules, so the other reducers are still compared with their digests.
    const isKept = ([domain]: [string, string]): boolean =>
      reducers.get(domain) === mark.revisions.reducers.get(domain);
    const notes = mark.notes && { ...mark.notes, declared: new Map([...mark.notes.declared].filter(isKept)) };
    const saved = await updateMark(views, stream, mark, { revisions, notes });
    if (saved !== null)
      log.warn({ stream, epoch: mark.epoch }, 'the view is kept: newer reducers fold only new ops into it');
    return { kind: 'more', mark, ops: 0, reason: '' };
  }

  #leaveToOthers(stream: string, mark: StoredMark, isServed: boolean): StreamProgress {
    const reason = "its documents and totals wait for a worker with other reducers or projections than this one's";
    if (!this.#loggedOthers.has(stream)) {
      if (this.#loggedOthers.size === RECENT_MAX) this.#loggedOthers.clear();
      this.#loggedOthers.add(stream);
      this.#options.log.warn({ stream, epoch: mark.epoch }, `this worker does not fold the stream: ${reason}`);
    }
    return { kind: isServed ? 'served' : 'others', mark, ops: 0, reason };
  }
}

const codeOf = ({ revisions, notes }: StoredMark) => [revisions.projections, notes?.declared, notes?.pausedAt];

/** `invalid` about a first mark means that the store can never hold the stream. */
function faultOfInvalid(thrown: unknown): Fault {
  if (thrown instanceof Fault && thrown.code === 'invalid') return thrown;
  throw thrown;
}

function countsOf(metrics: FoldMetrics): StepCounts {
  return {
    ops({ folded, not_folded, parked }) {
      metrics.ops('folded', folded);
      metrics.ops('not_folded', not_folded);
      metrics.ops('parked', parked);
    },
    seqs: (end, count) => void (count > 0n && metrics.seqs(end, Number(count))),
    bound: () => metrics.bound(),
  };
}

/** A rebuild folds known ops again, so they are counted apart. */
function replayCountsOf(metrics: FoldMetrics): StepCounts {
  return {
    ...countsOf(metrics),
    ops: ({ folded, not_folded, parked }) => metrics.replayed(folded + not_folded + parked),
  };
}
