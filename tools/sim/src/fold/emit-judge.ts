import type { StoredMark, Views } from '@tidemark/views';
import { type Op, causeIn, emittedTable, parseStreamName, streamName } from '@tidemark/wire';
import { itemOp } from '../checkers/stored-op.ts';
import type { SimDynamo } from '../dynamo/sim-dynamo.ts';
import type { FoldJudge } from './fold-judge.ts';
import { SOURCE, type SimRecord, recordsOf, statesRevisionOf } from './sim-projections.ts';
import { type Ride, countedRides, rideOf } from './sim-totals.ts';

interface StoredRecord extends SimRecord {
  /** Its seq in the table of records. */
  readonly position: bigint;
  /** The seq of its ride. */
  readonly seq: bigint;
}

/** What is known of one stream with rides. */
interface Source {
  readonly ops: Map<bigint, Op>;
  readonly records: StoredRecord[];
  /** By the version of the module, the first seq for which one of its shown epochs may emit. */
  readonly firsts: Map<number, bigint>;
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

  constructor(dynamo: SimDynamo, views: Views, judge: FoldJudge) {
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

  /** Call it after each write to the stream's views. */
  async look(stream: string): Promise<void> {
    const source = this.#of(stream);
    const [shown, build] = [await this.#views.mark(stream), await this.#views.build(stream)];
    for (const mark of [shown, build])
      if (mark !== null && !source.judgedBefore.has(mark.epoch)) source.judgedBefore.set(mark.epoch, source.judged);
    if (shown === null) return;
    const [version, start] = [statesRevisionOf(shown), shown.notes?.erasedThrough ?? 0n];
    // An erasure of the views repeats the rides that have come since that of the log.
    const first = (start > 0n ? start : source.judgedBefore.get(shown.epoch)!) + 1n;
    if (first < (source.firsts.get(version) ?? first + 1n)) source.firsts.set(version, first);
    source.judged = shown.notes?.pausedAt ?? shown.watermark.foldedThrough;
  }

  /** Call it when all states are complete, and all erasures done. */
  async finish(voids: boolean): Promise<void> {
    for (const stream of this.#judge.streams) {
      const source = this.#of(stream);
      const [floor, mark] = [this.#floors.get(stream) ?? 0n, (await this.#views.mark(stream)) as StoredMark];
      const kept = source.records.filter(({ position }) => position > (this.#floors.get(emittedOf(stream)) ?? 0n));
      const erased = kept.find(({ seq }) => seq <= floor);
      if (erased) this.#wrong(stream, erased.seq, 'is erased, and its record is not');
      const rides = countedRides(source.ops, mark, voids).filter(({ seq }) => seq > floor);
      const ofVersions = [...source.firsts.keys()].map((version) => recordsOf(rides, version));
      for (const { seq } of rides)
        if (ofVersions.every((records) => records.has(seq)) && !kept.some((record) => record.seq === seq))
          this.#wrong(stream, seq, 'has no record');
    }
  }

  #commit(stream: string, position: bigint, op: Op): void {
    const cause = causeIn(op);
    if (cause === null) return void this.#of(stream).ops.set(position, op);
    if (op.value === null) return;
    const source = this.#of(cause.stream);
    const record = { ...(JSON.parse(op.value) as SimRecord), position, seq: cause.seq };
    const problem = this.#problemOf(source, record, cause.erasedThrough, this.#floors.get(stream) ?? 0n);
    if (problem !== null) this.#wrong(cause.stream, cause.seq, problem);
    source.records.push(record);
  }

  #problemOf(source: Source, record: StoredRecord, erasedThrough: bigint, floor: bigint): string | null {
    const { seq, version, customer } = record;
    const first = source.firsts.get(version);
    if (first === undefined) return `has a record of version ${version}, whose states were never shown`;
    if (seq < first) return `has a record of version ${version}, although its states had been shown before`;
    const rides: Ride[] = [...source.ops].flatMap(([at, op]) =>
      at > erasedThrough && op.domain === 'event' ? [rideOf(at, op)] : [],
    );
    const wanted = recordsOf(rides, version).get(seq);
    if (wanted?.state !== record.state) return `has a record with ${record.state}, not ${wanted?.state}`;
    const kept = source.records.filter(({ position }) => position > floor);
    if (kept.some((other) => other.seq === seq)) return 'has a second record';
    const later = kept.find((other) => other.customer === customer && other.version === version && other.seq > seq);
    return later && source.firsts.size === 1 ? `has its record after that of seq ${later.seq}` : null;
  }

  #wrong(stream: string, seq: bigint, what: string): void {
    this.#judge.wrong(`PRJ-5: ${stream}/${seq} ${what}`);
  }

  #of(stream: string): Source {
    const known = this.#sources.get(stream);
    if (known !== undefined) return known;
    const source: Source = { ops: new Map(), records: [], firsts: new Map(), judgedBefore: new Map(), judged: 0n };
    this.#sources.set(stream, source);
    return source;
  }
}

const emittedOf = (stream: string): string => streamName(parseStreamName(stream)!.tenant, emittedTable(SOURCE));
