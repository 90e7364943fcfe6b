import type { ReadPage, Segment, StreamLifetime } from '@tidemark/op-store';
import { standInOf } from '@tidemark/wire/forget';
import { opText } from '../checkers/stored-op.ts';
import { anOp } from '../some-op.ts';
import type { Plan } from './plan.ts';
import { isSegment, stateOf, STREAM, type Tables } from './tables.ts';

/** Begins the ids of the ops that relays of other makes write. */
export const OTHER = 'other';

/** Knows the log from the commits of its tables, and compares every answer with that. */
export class Judge {
  readonly violations: string[] = [];
  /** What happened. A set of runs in which one of them is 0 proves less than it seems to. */
  readonly counts = {
    removedOp: 0,
    movedOp: 0,
    reusedSeq: 0,
    archivedPage: 0,
    gone: 0,
    cutRepeat: 0,
    lostOp: 0,
    tornHole: 0,
    loweredFloor: 0,
    rewrittenOp: 0,
    replacedSegment: 0,
    crash: 0,
    stall: 0,
  };
  /** Every cursor that a reader was given, in any timeline. */
  readonly cursors = new Set([0n]);
  /** The ids of the ops that the operator has asked to forget, and of those for which a relay has confirmed it. */
  readonly asked = new Set<string>();
  readonly forgotten = new Set<string>();
  /** The first op that each seq held. */
  #log = new Map<bigint, string>();
  /** The seqs that the last restore lost. */
  #lost: bigint[] = [];
  /** Ids of ops that a rule has deleted, and that a backup lacks with their claims: a repeat is stored again. */
  readonly #unknown = new Set<string>();
  #tables!: Tables;
  /** Readers may then get a late op in place of a cut one, until it is moved. Only losses are judged. */
  readonly #reusesSeqs: boolean;
  readonly #isAhead: boolean;

  constructor({ hasOthers = false, losesCounter = false, isAhead = false }: Plan) {
    this.#isAhead = isAhead;
    this.#reusesSeqs = hasOthers && losesCounter;
  }

  get ops(): number {
    return this.#log.size;
  }

  /** From now on the log is what these tables and their segments hold. `origin`: the log that they were copied from. */
  watch(tables: Tables, origin: ReadonlyMap<bigint, string> = new Map()): ReadonlyMap<bigint, string> {
    this.#unknown.clear();
    this.forgotten.clear();
    const { ops: stored, restoredLife: life } = tables;
    const log = new Map([...[...origin].filter(([seq]) => seq <= life.floor), ...stored]);
    this.#lost = [...this.#log.keys()].filter((seq) => !log.has(seq));
    this.counts.lostOp += this.#lost.length;
    this.counts.tornHole += this.#lost.filter((seq) => log.has(seq + 1n)).length;
    for (const [seq, id] of log)
      if (this.#isAhead && seq <= life.ruleDeletedThrough && !stored.has(seq) && !tables.hasClaim(id))
        this.#unknown.add(id);
    if (life.floor < tables.life.floor) this.counts.loweredFloor++;
    [this.#log, this.#tables] = [log, tables];
    const listed = this.#watchList(tables, life.listed, stored);
    tables.dynamo.database.onCommit(({ writes }) => {
      if (tables !== this.#tables) return;
      for (const { seq, item } of writes.filter(({ stream, seq }) => stream === STREAM && seq > 0n)) {
        const id = item?.['op_id']?.S ?? stored.get(seq)!;
        if (item !== null && this.asked.has(id) && stored.get(seq) === id) this.counts.rewrittenOp++;
        else if (item !== null) {
          this.#stored(seq, id);
          stored.set(seq, id);
        } else if (stored.delete(seq)) {
          if (stored.size === 0 && seq > life.floor) this.fail(`the newest op, ${seq}, is removed`);
          this.counts[listed.get(seq) === id ? 'removedOp' : 'movedOp']++;
          if (![...listed.values(), ...stored.values()].includes(id)) this.fail(`${id} is lost: removed from ${seq}`);
        }
      }
    });
    return log;
  }

  /** Returns the ops that segments have, as they are listed. */
  #watchList(tables: Tables, end: bigint, stored: ReadonlyMap<bigint, string>): ReadonlyMap<bigint, string> {
    const listed = new Map([...this.#log].filter(([seq]) => seq <= end));
    tables.registry.onWrite(({ before, after: item }) => {
      if (tables !== this.#tables) return;
      // In a transaction this comes before the segment.
      if (item?.['sk']?.S === 'lifetime') {
        end = before ? stateOf<StreamLifetime>(before).listed : 0n;
        const { floor } = stateOf<StreamLifetime>(item);
        if (floor > 0n && !listed.has(floor)) this.fail(`the op at the floor, ${floor}, is in no segment`);
      } else if (isSegment(item)) {
        const { after, last, link, burned = [] } = stateOf<Segment>(item);
        if (link !== undefined) {
          this.counts.replacedSegment++;
          if (!before || stateOf<Segment>(before).after !== after) this.fail(`no segment after ${after} is replaced`);
          return;
        }
        if (after !== end) this.fail(`a segment begins after ${after}, and the list ends at ${end}`);
        for (const [seq, id] of stored)
          if (seq > after && seq <= last && !burned.some(([from, to]) => from <= seq && seq <= to)) listed.set(seq, id);
      }
    });
    return listed;
  }

  #stored(seq: bigint, id: string): void {
    if (!this.#mayBeLate(id)) {
      if ([...this.#log.values()].includes(id) && !this.#unknown.delete(id))
        this.fail(`${id} is stored twice, now at ${seq}`);
      if (this.#log.has(seq) || [...this.cursors].some((cursor) => cursor >= seq))
        this.fail(`${id} is stored at ${seq}, behind a reader`);
    }
    if (this.#log.has(seq)) this.counts.reusedSeq++;
    else this.#log.set(seq, id);
  }

  /** `floor`: when the op was pushed. */
  answered(id: string, seq: bigint, floor: bigint): void {
    if (seq <= floor) this.counts.cutRepeat++;
    if (this.#log.get(seq) !== id && !this.#reusesSeqs) this.fail(`${id} is answered with ${seq}, where it is not`);
  }

  /** `forgotten`: when the read began. */
  read(after: bigint, { ops, next }: ReadPage, forgotten: ReadonlySet<string>): void {
    this.cursors.add(next);
    if (after < this.#tables.life.floor) this.counts.archivedPage++;
    if (this.#reusesSeqs) return;
    for (const [nth, { seq, op }] of ops.entries()) {
      const isInOrder = seq > (ops[nth - 1]?.seq ?? after) && seq <= next;
      const opId = this.#log.get(seq) ?? '';
      const isRewritten = this.asked.has(opId) && op.value === standInOf(opId);
      if (!isInOrder || opText(op) !== opText(anOp({ opId, ...(isRewritten && { value: op.value }) })))
        this.fail(`a reader at ${after} gets a wrong op at ${seq}`);
      if (forgotten.has(opId) && !isRewritten) this.fail(`a reader at ${after} gets the old value of ${opId}`);
    }
    for (const [seq, id] of this.#log)
      if (seq > after && seq <= next && !this.#mayBeLate(id) && !ops.some((one) => one.seq === seq))
        this.fail(`a reader at ${after} skips ${id} at ${seq}`);
  }

  /** Returns the ops that the log has and no rule has deleted, by ascending seq. */
  get served(): [seq: bigint, id: string][] {
    const { ruleDeletedThrough } = this.#tables.life;
    return [...this.#log].filter(([seq]) => seq > ruleDeletedThrough).sort(([a], [b]) => Number(a - b));
  }

  gone(after: bigint, floor: bigint): void {
    this.counts.gone++;
    if (after >= floor || floor > this.#tables.life.ruleDeletedThrough)
      this.fail(`a reader at ${after} is sent to ${floor}`);
  }

  /** Cursors of readers who hold an op that the last restore lost. */
  get lost(): readonly bigint[] {
    return this.#lost;
  }

  told(cursor: bigint, lostAfter: bigint | null): void {
    const missed = this.#lost.find((seq) => seq <= cursor && seq <= (lostAfter ?? seq));
    if (missed !== undefined) this.fail(`a reader at ${cursor} is not told that ${missed} is lost, but ${lostAfter}`);
  }

  /** `ids`: what a new reader gets when all is over. */
  finish(ids: ReadonlySet<string>): void {
    const { ruleDeletedThrough } = this.#tables.life;
    for (const [seq, id] of this.#log)
      if (seq > ruleDeletedThrough && !ids.has(id)) this.fail(`${id} is lost: nobody reads it`);
  }

  fail(what: string): void {
    if (this.violations.length === 0) this.violations.push(what);
  }

  /** Such an op may be passed by readers, and stored twice. */
  #mayBeLate(id: string): boolean {
    return this.#reusesSeqs || id.startsWith(OTHER);
  }
}
