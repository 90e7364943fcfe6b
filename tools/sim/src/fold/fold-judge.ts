import { type Reducer, Reducers } from '@tidemark/fold';
import type { SequencedOp } from '@tidemark/op-store';
import type { Document, SeqRange, StoredMark, ViewChange, Views } from '@tidemark/views';
import type { Op } from '@tidemark/wire';
import { itemOp } from '../checkers/stored-op.ts';
import type { SimDynamo } from '../dynamo/sim-dynamo.ts';
import { fullFold, shownDocuments } from './full-fold.ts';
import { FOLLOWER, SOURCE, problemOfStates, statesRevisionOf } from './sim-projections.ts';
import { admitsLateOps, isOfEmit, problemOfTotals, totalsRevisionOf } from './sim-totals.ts';
import { POISON_KIND } from './sim-views.ts';

/** What is known to be true of one stream, from the table itself. */
interface TrueStream {
  readonly ops: Map<bigint, Op>;
  /** With the erased ops, whose removes hold until the views are erased too. */
  readonly everStored: Map<bigint, Op>;
  /** When each seq was first missing below an op or the counter. */
  readonly missingSinceMs: Map<bigint, number>;
  /** The seqs whose op came after the grace period, and that no shown mark has reported as folded yet. */
  readonly overdue: Set<bigint>;
  counter: bigint;
  /** The log is erased through this seq, and `ops` has only later ones. */
  floor: bigint;
  /** A worker has reported that the views are erased through this seq. */
  erased: bigint;
  /** The shown epoch, the seqs that were found in its rows, and the mark at that check. */
  epoch: number;
  /** The epoch has only ops above this seq. */
  start: bigint;
  version: number;
  revision: number;
  totalsRevision: number;
  through: bigint;
  readonly verified: Set<bigint>;
  /** The revision of the shown totals if they have every op, and otherwise null. */
  exactRevision: number | null;
  /** The same for the shown states, which must also not have paused. */
  exactStatesRevision: number | null;
  /** Those of all epochs that were shown. */
  readonly statesRevisions: Set<number>;
  code: string;
  /** Missing seqs that a mark passed, and whether it said that it skipped them. */
  readonly passed: Map<bigint, 'proved' | 'skipped'>;
}

export interface JudgeOptions {
  /** Sees what readers see, at once and without any trouble. */
  readonly views: Views;
  readonly reducerOf: (revision: number) => Reducer;
  /** With 0, no seq may be passed by time. */
  readonly legacyGraceMs: number;
  /** Whether the newest revision of the table voids rides. */
  readonly voids: boolean;
  /** Documents then follow the code of the living workers, even to a lower revision. */
  readonly hasModule: boolean;
}

/**
 * Compares what is shown with the truth at every step (FLD-1, FLD-2, FLD-5, FLD-6, FLD-7): an op at or below a mark, or
 * in a range ahead of it, has its effect in the rows of the shown epoch, or is parked; a missing seq that a mark passed
 * stays missing, unless it was skipped after its grace; no mark and no revision goes back. Once an erasure is reported
 * as done, only epochs that begin after it are shown (ERA-1).
 */
export class FoldJudge {
  readonly violations: string[] = [];
  /** Ops that were stored where a mark had skipped their seq. */
  late = 0;
  readonly #dynamo: SimDynamo;
  readonly #options: JudgeOptions;
  readonly #streams = new Map<string, TrueStream>();

  constructor(dynamo: SimDynamo, options: JudgeOptions) {
    this.#dynamo = dynamo;
    this.#options = options;
    dynamo.database.onCommit(({ writes }) => {
      for (const { stream, seq, item } of writes) {
        if (item === null || seq < 0n || isOfEmit(stream)) continue;
        if (seq > 0n) this.#commit(stream, seq, itemOp(item));
        else this.#count(stream, BigInt(item['next_seq']?.N ?? '0'), BigInt(item['erased_through']?.N ?? '0'));
      }
    });
  }

  get streams(): readonly string[] {
    return [...this.#streams.keys()];
  }

  wrong(what: string): void {
    if (this.violations.length < 20) this.violations.push(what);
  }

  /** The highest seq that was ever given. */
  head(stream: string): bigint {
    const { ops, counter } = this.#of(stream);
    return [...ops.keys()].reduce((head, seq) => (seq > head ? seq : head), counter);
  }

  /** The shown mark, as it was seen last. */
  through(stream: string): bigint {
    return this.#of(stream).through;
  }

  /** Whether an op's effect is stored where readers see it, as far as the mark says (FLD-9). */
  covers(stream: string, seq: bigint): boolean {
    if (isOfEmit(stream)) return true;
    const { through, verified } = this.#of(stream);
    return seq <= through || verified.has(seq);
  }

  /** Returns the revision of the reducers that folded what is shown, or -1 if nothing is shown. */
  revisionOf(stream: string): number {
    return this.#of(stream).revision;
  }

  /** The shown epoch has only ops above this seq. */
  start(stream: string): bigint {
    return this.#of(stream).start;
  }

  hasExactTotals(stream: string, revision: number): boolean {
    return this.#of(stream).exactRevision === revision;
  }

  hasExactStates(stream: string, revision: number): boolean {
    return this.#of(stream).exactStatesRevision === revision;
  }

  /** Whether an epoch of the stream was shown that another version of the module had begun. */
  hadOtherStates(stream: string, version: number): boolean {
    return [...this.#of(stream).statesRevisions].some((shown) => shown !== version);
  }

  /** Changes when another epoch is shown, and when a reducer first folds into the shown one. */
  shownCode(stream: string): string {
    return this.#streams.get(stream)?.code ?? '';
  }

  /** The number of the stream's ops that are rides. */
  rides(stream: string): number {
    return [...this.#of(stream).ops.values()].filter(({ domain }) => domain === 'event').length;
  }

  /** Whether the stream is folded into an epoch that has no totals at all. */
  lacksTotals(stream: string): boolean {
    const { through, totalsRevision } = this.#of(stream);
    return through > 0n && totalsRevision < 0;
  }

  /** A worker has reported that the erasure of the views is done. */
  erased(stream: string, through: bigint): void {
    this.#of(stream).erased = through;
  }

  /** Looks at the shown mark of a stream, if it is another one than before. */
  async look(stream: string): Promise<void> {
    const truth = this.#of(stream);
    const mark = await this.#options.views.mark(stream);
    if (mark === null) {
      if (truth.through > 0n) this.wrong(`FLD-5: the mark of ${stream} is gone`);
      return;
    }
    const start = erasedThroughOf(mark);
    if (start < truth.erased) this.wrong(`ERA-1: epoch ${mark.epoch} of ${stream} is from before an erasure`);
    if (start > 0n) await this.#judgeRows(stream, start);
    // Until its erasure is done, an epoch may have any of the erased ops.
    if (start >= truth.floor) {
      await this.#judgeTotals(stream, truth, mark);
      await this.#judgeStates(stream, truth, mark);
    }
    if (mark.epoch === truth.epoch && mark.version === truth.version) return;
    await this.#judge(stream, truth, mark);
  }

  /** At the end: views and marks as a full fold of the table gives them. */
  async finish(revision: number): Promise<void> {
    for (const stream of this.streams) {
      const truth = this.#of(stream);
      truth.version = -1;
      await this.look(stream);
      const head = this.head(stream);
      if (truth.through !== head) this.wrong(`FLD-1: the mark of ${stream} ends at ${truth.through} of ${head}`);
      const wanted = await fullFold(stream, sequenced(truth.ops), this.#options.reducerOf(revision));
      const shown = await shownDocuments(this.#options.views, stream);
      for (const id of new Set([...wanted.keys(), ...shown.keys()]))
        if (wanted.get(id) !== shown.get(id))
          this.wrong(`FLD-1: ${stream} shows ${id} as\n${shown.get(id)}\na full fold as\n${wanted.get(id)}`);
    }
  }

  #count(stream: string, counter: bigint, floor: bigint): void {
    const truth = this.#of(stream);
    if (floor > truth.floor) {
      for (const seq of truth.ops.keys()) if (seq <= floor) truth.ops.delete(seq);
      truth.floor = floor;
      truth.exactRevision = null;
      truth.exactStatesRevision = null;
    }
    truth.counter = counter;
    this.#missThrough(truth, counter);
  }

  #missThrough({ ops, missingSinceMs }: TrueStream, seq: bigint): void {
    for (let below = seq; below > 0n && !ops.has(below) && !missingSinceMs.has(below); below--)
      missingSinceMs.set(below, this.#dynamo.scheduler.nowMs);
  }

  #commit(stream: string, seq: bigint, op: Op): void {
    const truth = this.#of(stream);
    const how = truth.passed.get(seq);
    if (how === 'skipped') this.late++;
    if (how === 'proved') this.wrong(`FLD-1: ${stream}/${seq} is stored below a mark that took it for burned`);
    if (this.#isGraceOver(truth, seq)) truth.overdue.add(seq);
    truth.ops.set(seq, op);
    truth.everStored.set(seq, op);
    truth.exactRevision = null;
    truth.exactStatesRevision = null;
    truth.missingSinceMs.delete(seq);
    this.#missThrough(truth, seq - 1n);
  }

  async #judge(stream: string, truth: TrueStream, mark: StoredMark): Promise<void> {
    const { foldedThrough, ahead } = mark.watermark;
    if (foldedThrough < truth.through)
      this.wrong(`FLD-5: the mark of ${stream} went back from ${truth.through} to ${foldedThrough}`);
    if (mark.epoch !== truth.epoch) Object.assign(truth, { epoch: mark.epoch, through: 0n }).verified.clear();
    const ranges: SeqRange[] = [{ from: truth.through + 1n, to: foldedThrough }, ...ahead];
    const look = new Look(stream, mark, this.#options);
    for (const { from, to } of ranges)
      for (let seq = from; seq <= to; seq++)
        if (seq > truth.floor && !truth.verified.has(seq)) await this.#judgeSeq(stream, truth, seq, look);
    for (const seq of truth.overdue) if (seq <= foldedThrough && !isSkipped(mark, seq)) truth.overdue.delete(seq);
    truth.through = foldedThrough;
    truth.version = mark.version;
    truth.code = [mark.epoch, ...(mark.notes?.declared ?? [])].join();
    const [revision, totalsRevision] = [mark.revisions.reducers.get('sim') ?? -1, totalsRevisionOf(mark)];
    const start = erasedThroughOf(mark);
    // An erasure must succeed on a worker of any revision.
    const hasOlderReducer = revision < truth.revision && !this.#options.hasModule;
    if (start === truth.start && (hasOlderReducer || totalsRevision < truth.totalsRevision))
      this.wrong(`FLD-7: epoch ${mark.epoch} of ${stream} has a lower revision than the one before it`);
    Object.assign(truth, { start, revision, totalsRevision });
  }

  async #judgeRows(stream: string, start: bigint): Promise<void> {
    for (const kind of ['doc', 'per_customer', SOURCE, FOLLOWER]) {
      const { documents } = await this.#options.views.documents(stream, kind, null, 1000);
      for (const { id, fields } of documents) {
        const members = [...fields.values()].flatMap((field) => [...field.members.values()]);
        if (members.some(({ version }) => version.seq <= start))
          this.wrong(`ERA-1: ${kind} ${id} of ${stream} has a row of an erased op`);
      }
    }
  }

  /** Totals are written before their mark, so they are looked at after every write. */
  async #judgeTotals(stream: string, truth: TrueStream, mark: StoredMark): Promise<void> {
    const revision = totalsRevisionOf(mark);
    const { views, voids } = this.#options;
    const problem = revision < 0 ? null : await problemOfTotals(views, stream, mark, truth.ops, voids);
    truth.exactRevision = problem === null ? revision : null;
    if (problem !== null && !admitsLateOps(mark, truth.ops))
      this.wrong(`TOT-1: ${stream}, epoch ${mark.epoch}: ${problem}`);
  }

  async #judgeStates(stream: string, truth: TrueStream, mark: StoredMark): Promise<void> {
    const revision = statesRevisionOf(mark);
    truth.statesRevisions.add(revision);
    const { views, voids } = this.#options;
    const problem = revision < 0 ? null : await problemOfStates(views, stream, mark, truth.ops, voids);
    truth.exactStatesRevision = problem === null && mark.notes?.pausedAt === undefined ? revision : null;
    if (problem !== null && !admitsLateOps(mark, truth.ops))
      this.wrong(`PRJ-1: ${stream}, epoch ${mark.epoch}: ${problem}`);
  }

  async #judgeSeq(stream: string, truth: TrueStream, seq: bigint, look: Look): Promise<void> {
    const op = truth.ops.get(seq);
    const where = `${stream}/${seq}, epoch ${look.mark.epoch}, mark ${look.mark.watermark.foldedThrough}`;
    if (op === undefined) return this.#judgeMissing(where, truth, seq, look.mark);
    const problem = await look.problemOf({ seq, op }, truth.everStored);
    if (problem === null) truth.verified.add(seq);
    // An overdue op can arrive between a worker's last read and its save of the skip. `finish` demands it all the same.
    else if (!(truth.overdue.has(seq) && isSkipped(look.mark, seq))) this.wrong(`FLD-1: ${where}: ${problem}`);
  }

  #judgeMissing(where: string, truth: TrueStream, seq: bigint, mark: StoredMark): void {
    const how = isSkipped(mark, seq) ? 'skipped' : 'proved';
    if (how === 'skipped' && !this.#isGraceOver(truth, seq))
      this.wrong(`FLD-2: ${where}: skipped ${Math.round(this.#missingMs(truth, seq))} ms after it was missing`);
    if (truth.passed.get(seq) !== 'proved') truth.passed.set(seq, how);
    if (seq > truth.counter && ![...truth.ops.keys()].some((other) => other > seq))
      this.wrong(`FLD-1: ${where}: no such seq was ever given`);
  }

  #isGraceOver(truth: TrueStream, seq: bigint): boolean {
    const { legacyGraceMs } = this.#options;
    return legacyGraceMs > 0 && this.#missingMs(truth, seq) >= legacyGraceMs;
  }

  #missingMs({ missingSinceMs }: TrueStream, seq: bigint): number {
    return this.#dynamo.scheduler.nowMs - (missingSinceMs.get(seq) ?? Infinity);
  }

  #of(stream: string): TrueStream {
    const known = this.#streams.get(stream);
    if (known !== undefined) return known;
    const truth: TrueStream = {
      ops: new Map(),
      everStored: new Map(),
      missingSinceMs: new Map(),
      overdue: new Set(),
      counter: 0n,
      floor: 0n,
      erased: 0n,
      epoch: 0,
      start: 0n,
      version: 0,
      revision: -1,
      totalsRevision: -1,
      through: 0n,
      verified: new Set(),
      exactRevision: null,
      exactStatesRevision: null,
      statesRevisions: new Set(),
      code: '',
      passed: new Map(),
    };
    this.#streams.set(stream, truth);
    return truth;
  }
}

/** One look at the rows of a stream, of one moment. */
class Look {
  readonly mark: StoredMark;
  readonly #stream: string;
  readonly #views: Views;
  readonly #reducers: Reducers;
  readonly #documents = new Map<string, Document | null>();
  #parked: ReadonlySet<bigint> | null = null;

  constructor(stream: string, mark: StoredMark, { views, reducerOf }: JudgeOptions) {
    this.#stream = stream;
    this.mark = mark;
    this.#views = views;
    this.#reducers = new Reducers([reducerOf(mark.revisions.reducers.get('sim') ?? 0)]);
  }

  /** Returns what of the op is neither in the rows nor excused, or null if nothing is. */
  async problemOf(op: SequencedOp, all: ReadonlyMap<bigint, Op>): Promise<string | null> {
    const reduced = this.#reducers.reduce(op);
    if (reduced.kind !== 'folded') return null;
    if (op.op.targetKind === POISON_KIND)
      return (await this.#isParked(op.seq)) ? null : 'an op that no views take is not parked';
    for (const change of reduced.changes)
      if (!(await this.#isStored(change, all))) return `${change.effect} of ${change.id} ${change.field} is not stored`;
    return null;
  }

  async #isStored(change: ViewChange, all: ReadonlyMap<bigint, Op>): Promise<boolean> {
    const member = (await this.#document(change.kind, change.id))?.fields.get(change.field)?.members.get(change.member);
    if (change.effect === 'remove') return member === undefined;
    if (member === undefined) return this.#isRemoved(change, all);
    return !beats(change, member.version);
  }

  /** Removed by an op that may be folded already: removes are forever. */
  #isRemoved({ id, field, member }: ViewChange, all: ReadonlyMap<bigint, Op>): boolean {
    return [...all.values()].some(
      (op) => op.opType === 'remove' && op.targetId === id && op.field === field && op.value === JSON.stringify(member),
    );
  }

  async #document(kind: string, id: string): Promise<Document | null> {
    const name = `${kind}/${id}`;
    if (!this.#documents.has(name)) this.#documents.set(name, await this.#views.document(this.#stream, kind, id));
    return this.#documents.get(name) ?? null;
  }

  async #isParked(seq: bigint): Promise<boolean> {
    this.#parked ??= new Set(
      (await this.#views.parked(this.#stream, this.mark.epoch, 0n, 1000)).map((parked) => parked.seq),
    );
    return this.#parked.has(seq);
  }
}

/** Whether the change would still win over what is stored. */
function beats(change: ViewChange & { effect: 'register' }, stored: { lamport: bigint; site: bigint; seq: bigint }) {
  const { lamport, site, seq } = change.version;
  const isHigher = change.rule === 'higher';
  if (lamport !== stored.lamport) return lamport > stored.lamport === isHigher;
  if (site !== stored.site) return site > stored.site === isHigher;
  return seq < stored.seq;
}

const erasedThroughOf = ({ notes }: StoredMark): bigint => notes?.erasedThrough ?? 0n;

const isSkipped = ({ watermark }: StoredMark, seq: bigint): boolean =>
  watermark.skipped.some(({ from, to }) => from <= seq && seq <= to);

const sequenced = (ops: ReadonlyMap<bigint, Op>): SequencedOp[] =>
  [...ops].map(([seq, op]) => ({ seq, op })).sort((a, b) => (a.seq < b.seq ? -1 : 1));
