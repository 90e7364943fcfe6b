import type { StoredMark, Views } from '@tidemark/views';
import { type Op, causeIn, emittedTable, parseStreamName, streamName } from '@tidemark/wire';
import { itemOp } from '../checkers/stored-op.ts';
import type { SimDynamo } from '../dynamo/sim-dynamo.ts';
import type { FoldJudge } from './fold-judge.ts';
import { SOURCE, type SimRecord, recordsOf, statesRevisionOf, tripsOf } from './sim-projections.ts';
import { type Ride, hasVoids, ridesIn } from './sim-totals.ts';

interface StoredRecord extends SimRecord {
  /** Its seq in the table of records. */
  readonly position: bigint;
  /** The seq of its ride. */
  readonly seq: bigint;
}

/** What is known of one stream with rides. */
interface Source {
  readonly ops: Map<bigint, Op>;
  /** The records of rides. */
  readonly records: StoredRecord[];
  readonly voidRecords: StoredRecord[];
  /** For each of the epochs that were shown, whether it had the voids. */
  readonly histories: Set<boolean>;
  shown: StoredMark | null;
  /** By the version of the module, the first seq for which one of its shown epochs may emit. */
  readonly firsts: Map<number, bigint>;
  /** The versions of the builds that have begun to tell a void, which they do before they are shown. */
  readonly telling: Set<number>;
  /** By epoch, how far the states of other epochs had come before it began. */
  readonly judgedBefore: Map<number, bigint>;
  judged: bigint;
}

/**
 * Compares each record with the truth when it is stored, and looks for missing ones at the end (PRJ-5). Each version of
 * the module has records for rides that the others pass, so the op ids do not hide a repeat of history.
 */
export class EmitJudge {
  readonly #judge: FoldJudge;
  readonly #views: Views;
  readonly #sources = new Map<string, Source>();
  readonly #floors = new Map<string, bigint>();
  readonly #voids: boolean;

  /** `voids` is that of the plan. */
  constructor(dynamo: SimDynamo, views: Views, judge: FoldJudge, voids: boolean) {
    this.#voids = voids;
    this.#judge = judge;
    this.#views = views;
    dynamo.database.onCommit(({ writes }) => {
      for (const { stream, seq, item } of writes.toSorted((a, b) => Number(a.seq - b.seq))) {
        if (item === null || seq < 0n) continue;
        if (seq === 0n) this.#floors.set(stream, BigInt(item['erased_through']?.N ?? '0'));
        else this.#commit(stream, seq, itemOp(item));
      }
    });
  }

  get records(): number {
    return [...this.#sources.values()].reduce((sum, { records }) => sum + records.length, 0);
  }

  get voidRecords(): number {
    return [...this.#sources.values()].reduce((sum, { voidRecords }) => sum + voidRecords.length, 0);
  }

  /** Call it after each write to the stream's views. */
  async look(stream: string): Promise<void> {
    const source = this.#of(stream);
    const [shown, build] = [await this.#views.mark(stream), await this.#views.build(stream)];
    for (const mark of [shown, build])
      if (mark !== null && !source.judgedBefore.has(mark.epoch)) source.judgedBefore.set(mark.epoch, source.judged);
    if (build?.notes?.voidsAt !== undefined) source.telling.add(statesRevisionOf(build));
    if (shown === null) return;
    const [version, start] = [statesRevisionOf(shown), shown.notes?.erasedThrough ?? 0n];
    // An erasure of the views repeats the rides that have come since that of the log.
    const first = (start > 0n ? start : source.judgedBefore.get(shown.epoch)!) + 1n;
    if (first < (source.firsts.get(version) ?? first + 1n)) source.firsts.set(version, first);
    if (source.shown !== null) this.#checkSwitch(stream, source.shown, shown);
    source.judged = shown.notes?.pausedAt ?? shown.watermark.foldedThrough;
    source.histories.add(hasVoids(shown, this.#voids));
    source.shown = shown;
  }

  /** Call it when all states are complete, and all erasures done. */
  finish(): void {
    for (const stream of this.#judge.streams) {
      const source = this.#of(stream);
      const floor = this.#floors.get(stream) ?? 0n;
      const kept = this.#keptOf(stream, source.records);
      const erased = [...kept, ...this.#keptOf(stream, source.voidRecords)].find(({ seq }) => seq <= floor);
      if (erased) this.#wrong(stream, erased.seq, 'is erased, and its record is not');
      const histories = [...source.histories].map((isVoided) => ridesAbove(source, floor, isVoided));
      const ofVersions = histories.flatMap((rides) =>
        [...source.firsts.keys()].map((version) => recordsOf(rides, version)),
      );
      for (const { seq } of histories[0] ?? [])
        if (ofVersions.every((records) => records.has(seq)) && !kept.some((record) => record.seq === seq))
          this.#wrong(stream, seq, 'has no record');
    }
  }

  /**
   * If the voids have changed, their records must be stored by now, also after an edit. The states may have been
   * compared at any seq from the noted one on, so a record is due if they differ at all of those.
   */
  #checkSwitch(stream: string, before: StoredMark, after: StoredMark): void {
    const source = this.#of(stream);
    const version = statesRevisionOf(after);
    const floor = this.#floors.get(stream) ?? 0n;
    if (hasVoids(before, this.#voids) || !hasVoids(after, this.#voids)) return;
    if ([before, after].some(({ notes }) => (notes?.erasedThrough ?? 0n) !== floor)) return;
    const rides = ridesAbove(source, floor, false);
    const [was, is] = [tripsOf(rides, version), tripsOf(ridesAbove(source, floor, true), version)];
    const at = after.notes?.voidsAt ?? source.judged;
    const seqs = [at, ...rides.map(({ seq }) => seq).filter((seq) => seq > at)];
    const told = this.#keptOf(stream, source.voidRecords).map(({ customer }) => customer);
    for (const customer of new Set(rides.map((ride) => ride.customer))) {
      const differs = (seq: bigint): boolean =>
        was(customer, seq) !== undefined && was(customer, seq) !== is(customer, seq);
      if (seqs.every(differs) && !told.includes(customer))
        this.#wrong(stream, at, `has no record of the void for ${customer}`);
    }
  }

  #commit(stream: string, position: bigint, op: Op): void {
    const cause = causeIn(op);
    if (cause === null) return void this.#of(stream).ops.set(position, op);
    if (op.value === null) return;
    const source = this.#of(cause.stream);
    const record = { ...(JSON.parse(op.value) as SimRecord), position, seq: cause.seq };
    const isOfVoid = record.before !== undefined;
    const problem = isOfVoid
      ? this.#problemOfVoid(cause.stream, record, cause.erasedThrough)
      : this.#problemOf(cause.stream, record, cause.erasedThrough);
    if (problem !== null) this.#wrong(cause.stream, cause.seq, problem);
    (isOfVoid ? source.voidRecords : source.records).push(record);
  }

  #problemOfVoid(stream: string, record: StoredRecord, erasedThrough: bigint): string | null {
    const source = this.#of(stream);
    const { seq, version, customer, before, state } = record;
    if (!source.firsts.has(version) && !source.telling.has(version))
      return `has a void's record of version ${version}, whose states were never shown or about to be`;
    const [was, is] = [false, true].map((isVoided) =>
      tripsOf(ridesAbove(source, erasedThrough, isVoided), version)(customer, seq),
    );
    if (before !== was || state !== is || was === is)
      return `has a void's record from ${before} to ${state}, not from ${was} to ${is}`;
    const isRepeat = this.#keptOf(stream, source.voidRecords).some((other) => other.customer === customer);
    return isRepeat ? `has a second record of the void for ${customer}` : null;
  }

  #problemOf(stream: string, record: StoredRecord, erasedThrough: bigint): string | null {
    const source = this.#of(stream);
    const { seq, version, customer } = record;
    const first = source.firsts.get(version);
    if (first === undefined) return `has a record of version ${version}, whose states were never shown`;
    // A key that had failed has not judged its later events, so they emit once a void has repaired it.
    const hadFailed =
      source.histories.has(false) &&
      tripsOf(ridesAbove(source, erasedThrough, false), version)(customer, seq) === undefined;
    if (seq < first && !hadFailed)
      return `has a record of version ${version}, although its states had been shown before`;
    const stateIn = (isVoided: boolean) =>
      recordsOf(ridesAbove(source, erasedThrough, isVoided), version).get(seq)?.state;
    const wanted = [...source.histories].map(stateIn);
    if (!wanted.includes(record.state)) return `has a record with ${record.state}, not ${wanted.join(' or ')}`;
    const ofVoid = this.#keptOf(stream, source.voidRecords).find((other) => other.customer === customer);
    if (ofVoid && seq <= ofVoid.seq && stateIn(false) !== record.state)
      return 'has a record, although a void has told it';
    const kept = this.#keptOf(stream, source.records);
    if (kept.some((other) => other.seq === seq)) return 'has a second record';
    const later = kept.find((other) => other.customer === customer && other.version === version && other.seq > seq);
    return later && source.firsts.size === 1 && source.histories.size === 1
      ? `has its record after that of seq ${later.seq}`
      : null;
  }

  /** Returns those of the stream's records that are not erased. */
  #keptOf(stream: string, records: readonly StoredRecord[]): StoredRecord[] {
    return records.filter(({ position }) => position > (this.#floors.get(emittedOf(stream)) ?? 0n));
  }

  #wrong(stream: string, seq: bigint, what: string): void {
    this.#judge.wrong(`PRJ-5: ${stream}/${seq} ${what}`);
  }

  #of(stream: string): Source {
    const known = this.#sources.get(stream);
    if (known !== undefined) return known;
    const source: Source = {
      ops: new Map(),
      records: [],
      voidRecords: [],
      histories: new Set(),
      shown: null,
      firsts: new Map(),
      telling: new Set(),
      judgedBefore: new Map(),
      judged: 0n,
    };
    this.#sources.set(stream, source);
    return source;
  }
}

const ridesAbove = ({ ops }: Source, floor: bigint, isVoided: boolean): Ride[] =>
  ridesIn(ops, isVoided).filter(({ seq }) => seq > floor);

const emittedOf = (stream: string): string => streamName(parseStreamName(stream)!.tenant, emittedTable(SOURCE));
