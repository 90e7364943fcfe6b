import { highest, lowest, LruMap } from '@tidemark/kernel';

/** Both ends are inclusive. */
export interface SeqRange {
  readonly from: bigint;
  readonly to: bigint;
}

/** The size of the first array, which holds four ranges of two 8-byte numbers each. */
const FIRST_PLACES = 8;

/** The burned seqs of one stream, as ranges that neither overlap nor touch: a run of any length takes 16 bytes. */
export class BurnedSeqs {
  /** Holds the pairs (from, to) in ascending order. Only the first `#ranges` pairs are in use. */
  #places = new BigInt64Array(FIRST_PLACES);
  #ranges = 0;

  get ranges(): number {
    return this.#ranges;
  }

  /** The parts of the given range that are not known to be burned, ascending. */
  unknown({ from, to }: SeqRange): SeqRange[] {
    const parts: SeqRange[] = [];
    let next = from;
    for (let i = this.#firstEndingAt(from); i < this.#ranges && this.#from(i) <= to; i++) {
      if (this.#from(i) > next) parts.push({ from: next, to: this.#from(i) - 1n });
      next = this.#to(i) + 1n;
    }
    if (next <= to) parts.push({ from: next, to });
    return parts;
  }

  /** The whole range around a burned seq; null when it is not known to be burned. */
  around(seq: bigint): SeqRange | null {
    const i = this.#firstEndingAt(seq);
    return i < this.#ranges && this.#from(i) <= seq ? { from: this.#from(i), to: this.#to(i) } : null;
  }

  add({ from, to }: SeqRange): void {
    // Ranges that overlap or touch the new one are merged with it.
    const first = this.#firstEndingAt(from - 1n);
    let end = first;
    while (end < this.#ranges && this.#from(end) <= to + 1n) end++;
    const merged =
      first === end ? { from, to } : { from: lowest(from, this.#from(first)), to: highest(to, this.#to(end - 1)) };
    this.#replace(first, end, merged);
  }

  /** Forgets the lower half of the ranges, which readers passed long ago. */
  halve(): void {
    const kept = this.#ranges >>> 1;
    this.#places = this.#places.slice((this.#ranges - kept) * 2, this.#ranges * 2 + FIRST_PLACES);
    this.#ranges = kept;
  }

  #replace(first: number, end: number, { from, to }: SeqRange): void {
    const ranges = this.#ranges - (end - first) + 1;
    if (ranges * 2 > this.#places.length) {
      const larger = new BigInt64Array(this.#places.length * 2);
      larger.set(this.#places);
      this.#places = larger;
    }
    this.#places.copyWithin((first + 1) * 2, end * 2, this.#ranges * 2);
    this.#places[first * 2] = from;
    this.#places[first * 2 + 1] = to;
    this.#ranges = ranges;
  }

  /** Index of the first range that ends at the seq or above. */
  #firstEndingAt(seq: bigint): number {
    let [from, to] = [0, this.#ranges];
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (this.#to(middle) >= seq) to = middle;
      else from = middle + 1;
    }
    return from;
  }

  #from(i: number): bigint {
    return this.#places[i * 2] as bigint;
  }

  #to(i: number): bigint {
    return this.#places[i * 2 + 1] as bigint;
  }
}

/** The burned seqs of many streams, in bounded memory: the least recently used stream is forgotten first. */
export class BurnedMemory {
  readonly #streams = new LruMap<string, BurnedSeqs>(Infinity);
  readonly #streamsMax: number;
  readonly #rangesMax: number;
  #ranges = 0;

  constructor(streamsMax: number, rangesMax: number) {
    this.#streamsMax = streamsMax;
    this.#rangesMax = rangesMax;
  }

  get ranges(): number {
    return this.#ranges;
  }

  /** The result is for reading only, because {@link add} keeps count of the ranges. */
  of(stream: string): Pick<BurnedSeqs, 'unknown' | 'around'> {
    return this.#streams.get(stream) ?? NOTHING;
  }

  add(stream: string, range: SeqRange): void {
    const burned = this.#streams.getOrInsert(stream, () => new BurnedSeqs());
    this.#ranges -= burned.ranges;
    burned.add(range);
    if (burned.ranges > this.#rangesMax) burned.halve();
    this.#ranges += burned.ranges;
    while (this.#ranges > this.#rangesMax || this.#streams.size > this.#streamsMax) {
      this.#ranges -= this.#streams.removeOldest()?.ranges ?? 0;
    }
  }
}

const NOTHING = new BurnedSeqs();

/** An op that a Query returned. It can be a witness, and reading it again is billed by its size. */
export interface ShownOp {
  readonly seq: bigint;
  readonly bytes: number;
}

/** A run of missing seqs, or a part of one. */
export interface HoleRun extends SeqRange {
  /** Seq of the first op above it. */
  readonly above: bigint;
  /** Whether the run ends with this part. */
  readonly isLast: boolean;
}

/** What one TransactGetItems decides. */
export interface HoleGroup {
  /** The lowest seq that it decides. */
  readonly from: bigint;
  /** The missing seqs that it reads. */
  readonly seqs: readonly bigint[];
  /** The holes of these seqs, or a long run that ends with them. */
  readonly holes: readonly HoleRun[];
  readonly witness: bigint;
  /** True if not every seq of the run is read, so that it needs one more Query. */
  readonly isLongRun: boolean;
}

/** A TransactGetItems reads 100 items, one of which is the witness. */
const SEQS_MAX = 99;

/** A round stores at most 49 ops, so at most this many of them are below any other one. */
const LONG_RUN_TAIL = 48n;

/**
 * The seqs that are missing between `after` and the shown ops, and not known to be burned, in groups in ascending
 * order. A group takes as many seqs as fit, of one or several holes. Its witness is the smallest op above all of them.
 */
export function* groupsOf(
  after: bigint,
  shown: readonly ShownOp[],
  burned: Pick<BurnedSeqs, 'unknown'>,
  longRuns: boolean,
): Generator<HoleGroup> {
  const witnesses = smallestFrom(shown);
  const group = new GroupBuilder();
  let next = after + 1n;
  for (const [i, { seq }] of shown.entries()) {
    for (const run of next < seq ? burned.unknown({ from: next, to: seq - 1n }) : []) {
      if (longRuns && run.to - run.from >= LONG_RUN_TAIL) {
        yield* group.taken();
        yield longRun(run, seq);
        continue;
      }
      for (let from = run.from; from <= run.to;) {
        from = group.add({ from, to: run.to }, seq, witnesses[i] as bigint);
        if (group.isFull) yield* group.taken();
      }
    }
    next = seq + 1n;
  }
  yield* group.taken();
}

/** Returns, for each shown op, the seq of the smallest op among it and those after it. */
function smallestFrom(shown: readonly ShownOp[]): bigint[] {
  const witnesses: bigint[] = [];
  let smallest: ShownOp | undefined;
  for (let i = shown.length - 1; i >= 0; i--) {
    const op = shown[i] as ShownOp;
    if (smallest === undefined || op.bytes <= smallest.bytes) smallest = op;
    witnesses[i] = smallest.seq;
  }
  return witnesses;
}

class GroupBuilder {
  #seqs: bigint[] = [];
  #holes: HoleRun[] = [];
  #witness = 0n;

  get isFull(): boolean {
    return this.#seqs.length >= SEQS_MAX;
  }

  /** Adds as many of the first seqs as fit, and returns the first one that did not. */
  add({ from, to }: SeqRange, above: bigint, witness: bigint): bigint {
    let next = from;
    while (next <= to && !this.isFull) this.#seqs.push(next++);
    this.#holes.push({ from, to: next - 1n, above, isLast: next > to });
    this.#witness = witness;
    return next;
  }

  *taken(): Generator<HoleGroup> {
    const from = this.#seqs[0];
    if (from === undefined) return;
    const [seqs, holes] = [this.#seqs, this.#holes];
    [this.#seqs, this.#holes] = [[], []];
    yield { from, seqs, holes, witness: this.#witness, isLongRun: false };
  }
}

/** A long run's witness is the op right above it, because the last seqs of the run are counted down from that op. */
function longRun({ from, to }: SeqRange, above: bigint): HoleGroup {
  const seqs: bigint[] = [];
  for (let seq = above - LONG_RUN_TAIL; seq < above; seq++) seqs.push(seq);
  return { from, seqs, holes: [{ from, to, above, isLast: true }], witness: above, isLongRun: true };
}

/** Formats a range for a log line. */
export function shownRange({ from, to }: SeqRange): Readonly<Record<string, string>> {
  return { from: String(from), to: String(to) };
}
