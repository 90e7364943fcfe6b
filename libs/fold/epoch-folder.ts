import { Fault, type Tracer } from '@tidemark/kernel';
import type { ReadPage } from '@tidemark/op-store';
import type { StoredMark } from '@tidemark/views';
import { traceparentsOf } from '@tidemark/wire';
import { HoleFolder, OPS_REMOVED, PAGE_BYTES_MAX, type Step, type StepParts, passMissing } from './holes.ts';
import { runsOf, without } from './seq-ranges.ts';
import type { TotalsFolder } from './totals/totals-folder.ts';
import { coverAll, raiseFloor, unknownOf, withFloor } from './watermark.ts';

export interface EpochFolderParts extends StepParts {
  readonly totals: TotalsFolder;
  readonly tracer: Tracer;
  /** Called after each page; lets other work of the process run. */
  readonly yieldNow: () => Promise<void>;
}

/** A turn begins no page after this long. On slow views, readers of other streams would wait for it, and leases would lapse. */
const TURN_MS = 1000;

export interface EpochTurn {
  /** Fold up to here: ops are known to exist up to this seq. */
  readonly head: bigint;
  /** Null: do not look into holes in this turn. `attempt`: turns in a row that made no progress. */
  readonly holes: { readonly attempt: number } | null;
  readonly pagesMax: number;
  readonly signal: AbortSignal | undefined;
}

/**
 * `through`: nothing is known above the mark. `more`: the turn's pages are used up. `held`: something above the mark is missing, and may still
 * arrive. `retired`: the epoch is neither shown nor built any more.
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
 * While nothing is missing, a step is one page. A page crosses a missing seq only if it is proved burned, so its end is the new mark. Otherwise
 * HoleFolder folds what is there above the missing seq, and the mark waits. A crash between two steps leaves changes above the mark; they are
 * applied again without effect.
 */
export class EpochFolder {
  readonly #parts: EpochFolderParts;
  readonly #holes: HoleFolder;

  constructor(parts: EpochFolderParts) {
    this.#parts = parts;
    this.#holes = new HoleFolder(parts);
  }

  /** Throws what the stores throw; the next turn continues at the mark that was saved last. */
  async advance(stream: string, from: StoredMark, turn: EpochTurn): Promise<EpochProgress> {
    const { clock } = this.#parts;
    const endsAtMs = clock.monotonic() + TURN_MS;
    let mark = from;
    let ops = 0;
    let hasMoved = false;
    for (let pages = 0; ; pages++) {
      const { foldedThrough } = mark.watermark;
      if (foldedThrough >= turn.head) return { kind: 'through', mark, ops };
      const isUsedUp = pages === turn.pagesMax || (pages > 0 && clock.monotonic() >= endsAtMs);
      if (isUsedUp || turn.signal?.aborted) return { kind: 'more', mark, ops };
      const step = await this.#step(stream, mark, pages === 0 || hasMoved ? turn.holes : null, hasMoved);
      if (step.mark === null) return { kind: 'retired', mark, ops };
      if (step.mark === mark) return { kind: (await this.#isHeld(stream, mark)) ? 'held' : 'through', mark, ops };
      hasMoved = step.mark.watermark.foldedThrough > foldedThrough;
      mark = step.mark;
      ops += step.ops;
      await this.#parts.yieldNow();
    }
  }

  /** With ranges above holes, a page is only tried after the mark has moved: what closed one hole may have closed all. */
  async #step(stream: string, mark: StoredMark, holes: EpochTurn['holes'], hasMoved: boolean): Promise<Step> {
    try {
      const page = mark.watermark.ahead.length === 0 || hasMoved ? await this.#readPage(stream, mark) : null;
      if (page !== null) return await this.#foldPage(stream, mark, page);
      return await this.#holes.step(stream, mark, holes);
    } catch (thrown) {
      if (thrown instanceof Fault && (thrown.code === 'conflict' || thrown.code === 'gone'))
        return this.#raiseFloor(stream, mark, thrown);
      throw thrown;
    }
  }

  /** Null: the next seq is missing or unreadable, or there is none. */
  async #readPage(stream: string, { watermark: { foldedThrough } }: StoredMark): Promise<ReadPage | null> {
    const { opStore, pageOpsMax } = this.#parts;
    try {
      const page = await opStore.read(stream, foldedThrough, pageOpsMax, PAGE_BYTES_MAX);
      return page.next > foldedThrough ? page : null;
    } catch (thrown) {
      // HoleFolder reads op by op: it finds the unreadable one and parks it.
      if (thrown instanceof Fault && thrown.code === 'corrupt') return null;
      throw thrown;
    }
  }

  async #foldPage(stream: string, mark: StoredMark, page: ReadPage): Promise<Step> {
    const { clock, count, saver, totals, tracer } = this.#parts;
    const { watermark } = mark;
    const ops = unknownOf(watermark, page.ops);
    const traces = traceparentsOf(ops.map(({ op }) => op));
    const counts = await tracer.span('fold', () => this.#parts.ops.fold(stream, mark, ops), traces);
    const range = { from: watermark.foldedThrough + 1n, to: page.next };
    const present = runsOf(page.ops.map(({ seq }) => seq));
    const missing = await passMissing(this.#parts, stream, mark, without(without([range], present), watermark.ahead));
    const next = withFloor(coverAll(watermark, [range, ...missing.jumps], clock.now()), missing.floor);
    const counting = await saver.beginCounting(stream, mark);
    if (counting !== null) await totals.add(counting, page.ops, page.next);
    const saved = await saver.save(stream, mark, next, counts.uncovered, [], counting);
    count.ops(counts);
    missing.count();
    return { mark: saved, ops: ops.length };
  }

  /** The log refuses to read below its floor. Ops there were removed before they were folded and cannot come back, so the mark passes them. */
  async #raiseFloor(stream: string, mark: StoredMark, thrown: Fault): Promise<Step> {
    const { opStore, saver, count, log } = this.#parts;
    const floor = await opStore.floor(stream);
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
    return (await this.#parts.opStore.head(stream)) > watermark.foldedThrough;
  }
}
