import type { Clock } from '@tidemark/kernel';
import type { SeenOp } from '@tidemark/op-store';
import type { Hole, SeqRange, StoredMark, WatermarkState } from '@tidemark/views';
import { I64_MAX } from '@tidemark/wire';
import { classifyEmptySeqs } from './empty-seqs.ts';
import type { EmptySeqs, Uncovered } from '../epochs/mark-notes.ts';
import type { OpCounts, OpApplier } from './op-applier.ts';
import type { SeqEnd } from '../report.ts';
import { crossJumps, type RestoreOptions } from '../epochs/restores.ts';
import { countOf, holds, joined, runsOf, without } from '../watermark/seq-ranges.ts';
import { cover, coverAll, extendToHead, skip, topOf, withFloor } from '../watermark/watermark.ts';

/** What every step of folding an epoch needs. */
export interface ProjectionStepOptions extends RestoreOptions {
  readonly ops: OpApplier;
  readonly clock: Clock;
  readonly count: StepCounts;
  readonly pageOpsMax: number;
  /** Ranges above holes that a mark keeps. At this bound nothing more is folded above holes until some are closed. */
  readonly rangesMax: number;
  /**
   * How long to wait for a hole that cannot be proved burned, counted from when any worker first saw it. 0 means
   * forever.
   */
  readonly legacyGraceMs: number;
}

/** Called after the mark that passes the counted ops or seqs is saved. */
export interface StepCounts {
  ops(counts: OpCounts): void;
  seqs(end: SeqEnd, count: bigint): void;
  bound(): void;
}

export interface FoldStep {
  /** This is the same object as before if nothing was found, and null if the epoch is no longer shown or built. */
  readonly mark: StoredMark | null;
  readonly ops: number;
}

/** Bytes of text in one page. Times the number of concurrent turns, this bounds a worker's memory. */
export const PAGE_BYTES_MAX = 4 * 1024 * 1024;
/** Each hole costs a read and a request for proof. */
const HOLES_PER_STEP = 16;
/** Each range costs a read. */
const SKIPPED_PER_STEP = 16;
/** A hole is usually empty; the read then returns ops above it, which are not needed. */
const HOLE_BYTES_MAX = 512 * 1024;

/** What a step has folded and not saved yet. */
interface Unsaved {
  state: WatermarkState;
  readonly uncovered: Uncovered[];
  /** Seqs that the mark had passed already. */
  readonly late: bigint[];
  readonly onSaved: (() => void)[];
}

/**
 * Folds ops above missing seqs, and decides when the mark may pass a missing seq (FLD-2):
 *
 *     read some holes, and above everything known ─▶ fold what is there ─▶ save the mark ─▶ close holes that stay empty
 *
 * The mark is saved before any hole is closed, so a failure there delays no op. When a hole closes, the worker takes no
 * new changes until the totals have read all ops above it.
 */
export class HoleApplier {
  readonly #options: ProjectionStepOptions;

  constructor(options: ProjectionStepOptions) {
    this.#options = options;
  }

  /**
   * If `holes` is null, it reads only above everything known, and closes no hole. `attempt` selects which of many holes
   * are read.
   */
  async step(stream: string, mark: StoredMark, holes: { readonly attempt: number } | null): Promise<FoldStep> {
    const startedAtMs = this.#options.clock.now();
    const unsaved: Unsaved = { state: mark.watermark, uncovered: [], late: [], onSaved: [] };
    const read: SeqRange[] = [];
    let ops = 0;
    for (const hole of holes === null ? [] : someHoles(mark.watermark, holes.attempt)) {
      const found = await this.#read(stream, hole, HOLE_BYTES_MAX);
      const folded = await this.#foldFitting(stream, mark, found.ops, unsaved);
      if (folded.length > 0) this.#backfilled(stream, mark, folded, unsaved);
      read.push(found.range);
      ops += found.ops.length;
    }
    const above = await this.#read(stream, { from: topOf(mark.watermark) + 1n, to: I64_MAX }, PAGE_BYTES_MAX);
    await this.#foldFitting(stream, mark, above.ops, unsaved);
    read.push(above.range);
    ops += above.ops.length;
    const saved = await this.#save(stream, mark, unsaved);
    if (saved === null || holes === null) return { mark: saved, ops };
    return { mark: await this.#close(stream, saved, read, startedAtMs), ops };
  }

  /**
   * Reads skipped seqs again. An op found there is folded at once and counted as `late`: until then the mark had
   * promised readers too much, so an operator must learn of it (FLD-2). If the op arrives just as a rebuild switches
   * epochs, the new epoch can lack it for a moment.
   */
  async foldLate(stream: string, mark: StoredMark, ranges: readonly SeqRange[]): Promise<FoldStep> {
    const unsaved: Unsaved = { state: mark.watermark, uncovered: [], late: [], onSaved: [] };
    let ops = 0;
    for (const skipped of ranges) {
      const late = (await this.#read(stream, skipped, HOLE_BYTES_MAX)).ops;
      if (late.length === 0) continue;
      await this.#fold(stream, mark, late, unsaved);
      unsaved.late.push(...late.map(({ seq }) => seq));
      for (const run of runsOf(late.map(({ seq }) => seq)))
        this.#warn(stream, mark, run, 'late: ops arrived after the grace period had passed them; they are folded now');
      unsaved.onSaved.push(() => this.#options.count.seqs('late', BigInt(late.length)));
      ops += late.length;
    }
    return { mark: await this.#save(stream, mark, unsaved), ops };
  }

  /** The ops of the range, and how much of it was read: nothing but these ops is there. */
  async #read(stream: string, { from, to }: SeqRange, bytesMax: number) {
    const { opStore, pageOpsMax } = this.#options;
    const size = to - from + 1n;
    const limit = size < BigInt(pageOpsMax) ? Number(size) : pageOpsMax;
    const seen = await opStore.readAhead(stream, from - 1n, limit, bytesMax);
    const last = seen.at(-1)?.seq ?? to;
    return { ops: seen.filter(({ seq }) => seq <= to), range: { from, to: last < to ? last : to } };
  }

  /** Folds as many of the first ops as the mark has ranges for. */
  async #foldFitting(
    stream: string,
    mark: StoredMark,
    ops: readonly SeenOp[],
    unsaved: Unsaved,
  ): Promise<readonly SeenOp[]> {
    const fitting = this.#fitting(stream, unsaved.state, ops);
    if (fitting.length > 0) await this.#fold(stream, mark, fitting, unsaved);
    return fitting;
  }

  #fitting(stream: string, state: WatermarkState, ops: readonly SeenOp[]): readonly SeenOp[] {
    const { rangesMax, count, log } = this.#options;
    const runs = runsOf(ops.map(({ seq }) => seq));
    if (state.ahead.length + runs.length <= rangesMax) return ops;
    let through = 0n;
    let known = state;
    for (const run of runs) {
      const outcome = cover(known, run, 0, rangesMax);
      if (outcome.kind === 'at_bound') break;
      known = outcome.state;
      through = run.to;
    }
    const fitting = ops.filter(({ seq }) => seq <= through);
    if (fitting.length < ops.length) {
      count.bound();
      const fields = { stream, foldedThrough: String(state.foldedThrough), ranges: state.ahead.length };
      log.warn(fields, 'too many holes: nothing more is folded above them until some are closed');
    }
    return fitting;
  }

  async #fold(stream: string, mark: StoredMark, ops: readonly SeenOp[], unsaved: Unsaved): Promise<void> {
    const { ops: applier, count, clock } = this.#options;
    const counts = await applier.fold(stream, mark, ops);
    unsaved.uncovered.push(...counts.uncovered);
    unsaved.onSaved.push(() => count.ops(counts));
    unsaved.state = coverAll(unsaved.state, runsOf(ops.map(({ seq }) => seq)), clock.now());
  }

  #backfilled(stream: string, { epoch }: StoredMark, ops: readonly SeenOp[], { onSaved }: Unsaved): void {
    const [first, last] = [ops[0]!, ops.at(-1)!];
    const fields = { stream, epoch, from: String(first.seq), to: String(last.seq), ops: ops.length };
    this.#options.log.info(fields, 'backfilled: missing ops arrived');
    onSaved.push(() => this.#options.count.seqs('backfilled', BigInt(ops.length)));
  }

  async #save(
    stream: string,
    mark: StoredMark,
    { state, uncovered, late, onSaved }: Unsaved,
  ): Promise<StoredMark | null> {
    const saved =
      state === mark.watermark ? mark : await this.#options.saver.save(stream, mark, state, { uncovered, late });
    for (const count of onSaved) count();
    return saved;
  }

  /**
   * Closes holes in the ranges that were just read. With proof: no op is there and none ever will be. Without proof
   * only after the grace period, for older writers that take a seq first and store its op later. Such seqs are
   * `skipped` and read again from time to time.
   */
  async #close(
    stream: string,
    mark: StoredMark,
    read: readonly SeqRange[],
    startedAtMs: number,
  ): Promise<StoredMark | null> {
    const { saver, count, clock } = this.#options;
    const burned = await this.#burned(stream, mark, read);
    const missing = await passMissing(this.#options, stream, mark, burned);
    const proved = withFloor(coverAll(mark.watermark, [...burned, ...missing.jumps], clock.now()), missing.floor);
    const { state: sighted, expired } = await this.#expired(stream, proved, read, startedAtMs);
    let state = sighted;
    const forgotten: SeqRange[] = [];
    for (const range of expired) {
      this.#warn(
        stream,
        mark,
        range,
        'skipped: the grace period is over; the watermark passes seqs that may still be filled',
      );
      const outcome = skip(state, range, clock.now());
      state = outcome.state;
      forgotten.push(...outcome.forgotten);
    }
    for (const range of forgotten)
      this.#warn(stream, mark, range, 'too many skipped seqs: late ops in this range will not be noticed');
    state = coverAll(state, await crossJumps(this.#options, stream, mark, expired), clock.now());
    if (state === mark.watermark) return mark;
    const saved = await saver.save(stream, mark, state, { empty: [missing.empty, { unused: expired }] });
    missing.count();
    count.seqs('skipped', countOf(expired));
    count.seqs('forgotten', countOf(forgotten));
    return saved;
  }

  /**
   * The beginning of each hole, as far as the log proves it burned. What is missing at the end of the stream is asked
   * about only while nothing is missing below.
   */
  async #burned(stream: string, { watermark }: StoredMark, read: readonly SeqRange[]): Promise<SeqRange[]> {
    const burned: SeqRange[] = [];
    const starts = read.flatMap(({ from, to }) => {
      const hole = watermark.holes.find((candidate) => candidate.to >= from && candidate.from <= to);
      return hole ? [hole.from] : from > topOf(watermark) && watermark.ahead.length === 0 ? [from] : [];
    });
    for (const from of new Set(starts)) {
      const through = await this.#options.opStore.burnedThrough(stream, from - 1n);
      if (through >= from) burned.push({ from, to: through });
    }
    return joined(burned);
  }

  /**
   * Holes whose grace period was over before the read began. Later would be wrong: an op may arrive while a worker is
   * paused after its read. Seqs missing at the end of the stream count as first seen now, after the head was read.
   */
  async #expired(
    stream: string,
    state: WatermarkState,
    read: readonly SeqRange[],
    startedAtMs: number,
  ): Promise<{ readonly state: WatermarkState; readonly expired: readonly Hole[] }> {
    const { opStore, clock, legacyGraceMs } = this.#options;
    if (legacyGraceMs <= 0) return { state, expired: [] };
    const head = await opStore.head(stream);
    const sighted = extendToHead(state, head, clock.now());
    const whole = joined(read);
    const isExpired = (hole: Hole) => startedAtMs - hole.firstSeenMs >= legacyGraceMs && holds(whole, hole);
    return { state: sighted, expired: sighted.holes.filter(isExpired) };
  }

  #warn(stream: string, { epoch }: StoredMark, { from, to }: SeqRange, message: string): void {
    this.#options.log.warn({ stream, epoch, from: String(from), to: String(to) }, message);
  }
}

/** The first hole, and others in turn. */
function someHoles({ holes, ahead }: WatermarkState, attempt: number): readonly SeqRange[] {
  const top = ahead.at(-1)?.to ?? 0n;
  const [first, ...others] = holes.filter(({ to }) => to < top);
  if (!first) return [];
  const n = HOLES_PER_STEP - 1;
  const start = others.length > n ? (attempt * n) % others.length : 0;
  return [first, ...others.slice(start, start + n)];
}

/** The skipped range that a change named, the newest, and some others in turn. */
export function someSkipped({ skipped }: WatermarkState, named: bigint, round: number): readonly SeqRange[] {
  const start = skipped.length > SKIPPED_PER_STEP ? (round * SKIPPED_PER_STEP) % skipped.length : 0;
  const some = skipped.slice(start, start + SKIPPED_PER_STEP);
  const around = skipped.filter(({ from, to }) => from <= named && named <= to);
  return [...new Set([...around, ...some, ...skipped.slice(-1)])];
}

/**
 * Logs missing seqs that the mark is about to pass: burned ones, or ops that were removed from the log before they were
 * folded.
 */
export async function passMissing(
  options: ProjectionStepOptions,
  stream: string,
  mark: StoredMark,
  passed: readonly SeqRange[],
): Promise<{
  /** Highest seq among the removed ops, or 0 if there are none. */
  readonly floor: bigint;
  /** The mark has to pass these too. */
  readonly jumps: readonly SeqRange[];
  readonly empty: EmptySeqs;
  /** Call this after the mark is saved. */
  readonly count: () => void;
}> {
  const { opStore, log, count } = options;
  const { epoch } = mark;
  const jumps = await crossJumps(options, stream, mark, passed);
  const missing = without(passed, jumps);
  const floor = missing.length === 0 ? 0n : await opStore.floor(stream);
  const burned = without(missing, [{ from: 1n, to: floor }]);
  const truncated = without(missing, [{ from: floor + 1n, to: I64_MAX }]);
  const fieldsOf = (ranges: readonly SeqRange[]) => {
    const [first, last] = [ranges[0], ranges.at(-1)];
    return { stream, epoch, from: String(first?.from), to: String(last?.to), seqs: String(countOf(ranges)) };
  };
  if (burned.length > 0) log.info(fieldsOf(burned), 'the watermark passes burned seqs');
  if (truncated.length > 0) log.warn(fieldsOf(truncated), OPS_REMOVED);
  return {
    floor: truncated.at(-1)?.to ?? 0n,
    jumps,
    empty: await classifyEmptySeqs(options, stream, mark, { burned, jumps }),
    count() {
      count.seqs('burned', countOf(burned));
      count.seqs('truncated', countOf(truncated));
    },
  };
}

export const OPS_REMOVED = 'ops were removed from the log before they were folded: they are missing from the view';
