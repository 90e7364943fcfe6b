import type { ReadPage } from '@tidemark/op-store';
import type { StoredMark, WatermarkState } from '@tidemark/views';
import type { Tracer } from '@tidemark/kernel';
import { traceparentsOf } from '@tidemark/wire';
import { type FoldStep, type ProjectionStepOptions, passMissing } from './holes.ts';
import type { EmptySeqs, Uncovered } from '../epochs/mark-notes.ts';
import { runsOf, without } from '../watermark/seq-ranges.ts';
import type { Counting, OrderedFolds } from '../ordered/ordered-folds.ts';
import { coverAll, unknownOf, withFloor } from '../watermark/watermark.ts';

export interface PageRunOptions extends ProjectionStepOptions {
  readonly folds: OrderedFolds;
  readonly tracer: Tracer;
}

/**
 * A run takes no page after this long. It is the work that a crash can cost, and how long the watermark of a long
 * backlog stands still.
 */
const RUN_MS = 10_000;
/** A run that has this many ops for each total that it must write gains little by waiting. */
const OPS_PER_WRITE = 50;
/**
 * A run has at most so many times the ops of those before it. After a fault runs begin short again, so frequent faults
 * cannot undo them all.
 */
const GROWTH = 8;

/**
 * Pages that follow each other and end in one save of the mark. Without totals that is one page. With totals, a backlog
 * is taken in longer runs, so that a group is written once for many of its events:
 *
 *     fold a page, add it to the totals in memory ─▶ … ─▶ write the totals, part by part ─▶ save the mark
 *
 * A run ends at the head that was known when it began, so a stream that keeps up has no longer runs than pages. Nothing
 * is lost with a run that is given up: its pages are above the mark.
 */
export class PageRun {
  /** The stored mark that it began at. */
  readonly mark: StoredMark;
  readonly beganAtMs: number;
  readonly #options: PageRunOptions;
  readonly #stream: string;
  readonly #head: bigint;
  readonly #uncovered: Uncovered[] = [];
  readonly #empty: EmptySeqs[] = [];
  readonly #onSaved: (() => void)[] = [];
  #watermark: WatermarkState;
  #counting: Counting | null = null;
  #ops = 0;
  #isOpen = true;

  constructor(options: PageRunOptions, stream: string, mark: StoredMark, head: bigint) {
    this.#options = options;
    this.#stream = stream;
    this.mark = mark;
    this.#head = head;
    this.#watermark = mark.watermark;
    this.beganAtMs = options.clock.monotonic();
  }

  /** The seq after which the run's next page begins, or null if it takes no more pages. */
  get wantsAfter(): bigint | null {
    return this.#isOpen ? this.#watermark.foldedThrough : null;
  }

  /** An estimate of the memory that its totals take. */
  get bytes(): number {
    return this.#counting?.tally.groups.bytes ?? 0;
  }

  async add(page: ReadPage): Promise<void> {
    const { clock, count, saver, folds, tracer } = this.#options;
    const [stream, watermark] = [this.#stream, this.#watermark];
    const ops = unknownOf(watermark, page.ops);
    const traces = traceparentsOf(ops.map(({ op }) => op));
    const counts = await tracer.span('fold', () => this.#options.ops.fold(stream, this.mark, ops), traces);
    const range = { from: watermark.foldedThrough + 1n, to: page.next };
    const present = runsOf(page.ops.map(({ seq }) => seq));
    const absent = without(without([range], present), watermark.ahead);
    const missing = await passMissing(this.#options, stream, { ...this.mark, watermark }, absent);
    this.#counting ??= await saver.beginCounting(stream, this.mark);
    if (this.#counting !== null) await folds.add(this.#counting, page.ops, page.next);
    this.#watermark = withFloor(coverAll(watermark, [range, ...missing.jumps], clock.now()), missing.floor);
    this.#ops += ops.length;
    this.#uncovered.push(...counts.uncovered);
    this.#empty.push(missing.empty);
    this.#onSaved.push(() => count.ops(counts), missing.count);
    this.#isOpen = this.#gainsByWaiting();
  }

  /** Builds and shown epochs have savers of their own. */
  get saver(): PageRunOptions['saver'] {
    return this.#options.saver;
  }

  /** After this the run takes no further page. */
  close(): void {
    this.#isOpen = false;
  }

  /** Writes a part of the totals. Returns true if few enough are left to save the mark. */
  async writeSome(): Promise<boolean> {
    const tally = this.#counting?.tally;
    if (tally === undefined || tally.unwritten <= this.#options.pageOpsMax) return true;
    await tally.write(this.#options.pageOpsMax);
    return false;
  }

  async save(): Promise<FoldStep> {
    const { saver } = this.#options;
    const passed = { uncovered: this.#uncovered, empty: this.#empty, counting: this.#counting };
    const saved = await saver.save(this.#stream, this.mark, this.#watermark, passed);
    for (const count of this.#onSaved) count();
    return { mark: saved, ops: this.#ops };
  }

  #gainsByWaiting(): boolean {
    const { clock, folds } = this.#options;
    const [counting, { foldedThrough }] = [this.#counting, this.#watermark];
    // Where the watermark has jumped over ranges that were folded ahead, the totals first have to catch up.
    if (counting?.through !== foldedThrough || foldedThrough >= this.#head) return false;
    const isLong = clock.monotonic() - this.beganAtMs >= RUN_MS || this.bytes > folds.bytesMax;
    const { groups, unwritten } = counting.tally;
    return !isLong && this.#ops < OPS_PER_WRITE * unwritten && this.#ops < GROWTH * (groups.ops - this.#ops);
  }
}

/** Runs that go on in the next turn of their epoch, so that other streams need not wait for their end. */
export class PausedRuns {
  readonly #options: Pick<PageRunOptions, 'clock' | 'folds'>;
  readonly #runs = new Map<string, PageRun>();

  constructor(options: Pick<PageRunOptions, 'clock' | 'folds'>) {
    this.#options = options;
  }

  /** False if there is no memory for it, and it has to end now. */
  pause(stream: string, run: PageRun): boolean {
    const { clock, folds } = this.#options;
    let bytes = run.bytes;
    for (const [key, other] of this.#runs) {
      // An epoch that was retired has no next turn.
      if (clock.monotonic() - other.beganAtMs > FORGOTTEN_MS) this.#runs.delete(key);
      else bytes += other.bytes;
    }
    const isOverdue = clock.monotonic() - run.beganAtMs > FORGOTTEN_MS / 2;
    if (isOverdue || (this.#runs.size > 0 && bytes > folds.bytesMax) || this.#runs.size >= PAUSED_MAX) return false;
    folds.makeRoom(bytes);
    this.#runs.set(keyOf(stream, run.mark), run);
    return true;
  }

  /**
   * The run that began at this mark, if the mark is still the stored one. The run of a build does not go on after the
   * switch, because its projections may have paused at a record, and no later turn would resume them.
   */
  async resume(stream: string, mark: StoredMark, saver: PageRunOptions['saver']): Promise<PageRun | null> {
    const run = this.#runs.get(keyOf(stream, mark));
    this.#runs.delete(keyOf(stream, mark));
    if (run?.mark.version !== mark.version || run.saver !== saver) return null;
    return (await saver.isStored(stream, mark)) ? run : null;
  }

  clear(): void {
    this.#runs.clear();
  }
}

const PAUSED_MAX = 64;
const FORGOTTEN_MS = 12 * RUN_MS;

const keyOf = (stream: string, { epoch }: StoredMark): string => `${epoch} ${stream}`;
