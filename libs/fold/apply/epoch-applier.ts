import { Fault } from '@tidemark/kernel';
import type { ReadPage } from '@tidemark/op-store';
import type { StoredMark, WatermarkState } from '@tidemark/views';
import { SearchPending } from '../epochs/row-searches.ts';
import { HoleApplier, OPS_REMOVED, PAGE_BYTES_MAX, type FoldStep } from './holes.ts';
import { PageRun, type PageRunOptions, type PausedRuns } from './page-run.ts';
import { raiseFloor } from '../watermark/watermark.ts';
import { canResume } from '../epochs/epoch-step.ts';
import { NO_PROJECTIONS, type Projections } from '../projections/projections.ts';

export interface EpochApplierOptions extends PageRunOptions {
  readonly paused: PausedRuns;
  readonly projections?: Projections | undefined;
  /** Called after each page; lets other work of the process run. */
  readonly yieldNow: () => Promise<void>;
}

/**
 * A turn begins no page after this long. On slow views, readers of other streams would wait for it, and leases would
 * lapse.
 */
const TURN_MS = 1000;

export interface EpochTurn {
  /** Fold up to here: ops are known to exist up to this seq. */
  readonly head: bigint;
  /** If null, this turn does not look into holes. `attempt` counts the consecutive turns that made no progress. */
  readonly holes: { readonly attempt: number } | null;
  readonly pagesMax: number;
  /** Default: that of the worker. */
  readonly pageOpsMax?: number;
  readonly signal: AbortSignal | undefined;
}

/**
 * `through`: nothing is known above the mark. `more`: the turn's pages are used up. `held`: something above the mark is
 * missing, and may still arrive. `retired`: the epoch is neither shown nor built any more.
 */
export interface EpochProgress {
  readonly kind: 'through' | 'more' | 'held' | 'retired';
  readonly mark: StoredMark;
  readonly ops: number;
}

/**
 * Folds one epoch of one stream from its mark on, each step in this order:
 *
 *     read the log ─▶ reduce ─▶ apply the changes, park what cannot be folded ─▶ save the mark
 *
 * While nothing is missing, a step is one page, or with totals a PageRun of several. A page crosses a missing seq only
 * if it is proved burned, so its end is the new mark. Otherwise HoleApplier folds what is there above the missing
 * seq, and the mark waits. A crash between two steps leaves changes above the mark; they are applied again without
 * effect.
 */
export class EpochApplier {
  readonly #options: EpochApplierOptions;
  readonly #holes: HoleApplier;

  constructor(options: EpochApplierOptions) {
    this.#options = options;
    this.#holes = new HoleApplier(options);
  }

  /** Throws what the stores throw; the next turn continues at the mark that was saved last. */
  async advance(stream: string, from: StoredMark, turn: EpochTurn): Promise<EpochProgress> {
    const { opStore, folds, projections = NO_PROJECTIONS } = this.#options;
    const progress = await this.#advance(stream, from, turn);
    const { kind, mark } = progress;
    if (kind === 'retired' || !canResume(mark, projections) || folds.isHeld(stream, mark)) return progress;
    // No change will name the stream for the sake of paused projections.
    return (await opStore.floor(stream)) <= mark.notes!.pausedAt! ? { ...progress, kind: 'more' } : progress;
  }

  async #advance(stream: string, from: StoredMark, turn: EpochTurn): Promise<EpochProgress> {
    const { clock, paused, saver, searches } = this.#options;
    if (await searches.advance(stream, from)) {
      await this.#options.yieldNow();
      return { kind: 'more', mark: from, ops: 0 };
    }
    const endsAtMs = clock.monotonic() + TURN_MS;
    let mark = await this.#resume(stream, from, endsAtMs);
    if (mark === null) return { kind: 'retired', mark: from, ops: 0 };
    let run = await paused.resume(stream, mark, saver);
    let ops = 0;
    let hasMoved = false;
    for (let pages = 0; ; pages++) {
      const { foldedThrough }: WatermarkState = mark.watermark;
      if (foldedThrough >= turn.head) return { kind: 'through', mark, ops };
      const isUsedUp = pages >= turn.pagesMax || (pages > 0 && clock.monotonic() >= endsAtMs);
      if (turn.signal?.aborted || (isUsedUp && (run === null || paused.pause(stream, run))))
        return { kind: 'more', mark, ops };
      if (isUsedUp) run?.close();
      const holes: EpochTurn['holes'] = pages === 0 || hasMoved ? turn.holes : null;
      const stepping: Promise<FoldStep | PageRun> = run
        ? this.#goOn(stream, run, turn)
        : this.#step(stream, mark, { ...turn, holes }, hasMoved);
      const step = await stepping.catch(nullIfSearching);
      if (step === null) return { kind: 'more', mark, ops };
      run = step instanceof PageRun ? step : null;
      if (!(step instanceof PageRun)) {
        if (step.mark === null) return { kind: 'retired', mark, ops };
        if (step.mark === mark) return { kind: (await this.#isHeld(stream, mark)) ? 'held' : 'through', mark, ops };
        hasMoved = step.mark.watermark.foldedThrough > foldedThrough;
        mark = step.mark;
        ops += step.ops;
      }
      await this.#options.yieldNow();
    }
  }

  /** Works on projections that have paused, until `endsAtMs`. Returns null if the epoch is retired. */
  async #resume(stream: string, from: StoredMark, endsAtMs: number): Promise<StoredMark | null> {
    const { clock, saver, yieldNow, projections = NO_PROJECTIONS } = this.#options;
    let mark: StoredMark | null = from;
    while (mark !== null && canResume(mark, projections) && clock.monotonic() < endsAtMs) {
      const resumed: StoredMark | null = await saver.resume(stream, mark);
      if (resumed === mark) break;
      mark = resumed;
      await yieldNow();
    }
    return mark;
  }

  /**
   * With ranges above holes, a page is only tried after the mark has moved: what closed one hole may have closed all.
   */
  async #step(stream: string, mark: StoredMark, turn: EpochTurn, hasMoved: boolean): Promise<FoldStep | PageRun> {
    const { foldedThrough, ahead } = mark.watermark;
    try {
      const page = ahead.length === 0 || hasMoved ? await this.#readPage(stream, foldedThrough, turn) : null;
      if (page === null) return await this.#holes.step(stream, mark, turn.holes);
      const run = new PageRun(this.#options, stream, mark, turn.head);
      await run.add(page);
      return await endOf(run);
    } catch (thrown) {
      if (isBelowFloor(thrown)) return this.#raiseFloor(stream, mark, thrown);
      throw thrown;
    }
  }

  /** Whatever is in the way of the next page ends the run, and is met again by the step after it. */
  async #goOn(stream: string, run: PageRun, turn: EpochTurn): Promise<FoldStep | PageRun> {
    if (run.wantsAfter === null) return endOf(run);
    const page = await this.#readPage(stream, run.wantsAfter, turn).catch((thrown: unknown) => {
      if (isBelowFloor(thrown)) return null;
      throw thrown;
    });
    if (page === null) run.close();
    else await run.add(page);
    return endOf(run);
  }

  /** Returns null if the next seq is missing or unreadable, or there is none. */
  async #readPage(stream: string, after: bigint, turn: EpochTurn): Promise<ReadPage | null> {
    const { opStore, pageOpsMax } = this.#options;
    try {
      const page = await opStore.read(stream, after, turn.pageOpsMax ?? pageOpsMax, PAGE_BYTES_MAX);
      return page.next > after ? page : null;
    } catch (thrown) {
      // HoleApplier reads op by op: it finds the unreadable one and parks it.
      if (thrown instanceof Fault && thrown.code === 'corrupt') return null;
      throw thrown;
    }
  }

  /**
   * The log refuses to read below its floor. Ops there were removed before they were folded and cannot come back, so
   * the mark passes them.
   */
  async #raiseFloor(stream: string, mark: StoredMark, thrown: Fault): Promise<FoldStep> {
    const { opStore, saver, count, log } = this.#options;
    // The log may have given up several ranges. The fault names the end of the first, and the ops between them are
    // folded.
    const floor = 'floor' in thrown && typeof thrown.floor === 'bigint' ? thrown.floor : await opStore.floor(stream);
    const { foldedThrough } = mark.watermark;
    if (floor <= foldedThrough) throw thrown;
    const fields = { stream, epoch: mark.epoch, foldedThrough: String(foldedThrough), floor: String(floor) };
    log.warn(fields, OPS_REMOVED);
    const saved = await saver.save(stream, mark, raiseFloor(mark.watermark, floor));
    count.seqs('truncated', floor - foldedThrough);
    return { mark: saved, ops: 0 };
  }

  async #isHeld(stream: string, { watermark }: StoredMark): Promise<boolean> {
    if (watermark.ahead.length > 0) return true;
    return (await this.#options.opStore.head(stream)) > watermark.foldedThrough;
  }
}

/** The saved mark, or the run if it has more to do. */
async function endOf(run: PageRun): Promise<FoldStep | PageRun> {
  return run.wantsAfter === null && (await run.writeSome()) ? run.save() : run;
}

function nullIfSearching(thrown: unknown): null {
  if (thrown instanceof SearchPending) return null;
  throw thrown;
}

function isBelowFloor(thrown: unknown): thrown is Fault {
  return thrown instanceof Fault && (thrown.code === 'conflict' || thrown.code === 'gone');
}
