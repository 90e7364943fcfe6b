import type { SequencedOp } from '@tidemark/op-store';
import { decodeEvent, type Op } from '@tidemark/wire';

/** What a sender posts. */
export interface Posted {
  readonly event_id: number;
  /** Tells the attempts to send one id apart. */
  readonly attempt: number;
}

/** An attempt that has reached the queue. */
interface Queued extends Posted {
  readonly seq: bigint;
  /** It was queued while an erasure ran, which may remove it or not. */
  isInDoubt: boolean;
  /** The seq in the log of the last push before it was queued. */
  readonly pushedThrough: bigint;
}

/** The log refuses these events, so they are parked. A replay stores them, behind later events. */
export const isFlawed = ({ event_id }: Posted): boolean => event_id % 25 === 24;

export const postedIn = (body: Uint8Array): Posted => JSON.parse(decodeEvent(body).data) as Posted;
export const postedOf = ({ value }: Op): Posted => JSON.parse(value!) as Posted;

/** Watches the events of one table, from their posts to the log. */
export class TableJudge {
  readonly violations = new Set<string>();
  /** By attempt. */
  readonly #queued = new Map<number, Queued>();
  /** The ids whose post began after the last erasure, and was acknowledged. */
  readonly #promised = new Set<number>();
  /** The events up to this seq of the queue must be gone. */
  #erasedThrough = 0n;
  /** Rises when an erasure begins and when it ends, so it is odd while one runs. */
  #phase = 0;
  #pushedThrough = 0n;

  get isErasing(): boolean {
    return this.#phase % 2 === 1;
  }

  /** Returns what to call when the post is acknowledged. */
  posting(ids: readonly number[]): () => void {
    const phase = this.#phase;
    return () => {
      if (phase === this.#phase && !this.isErasing) for (const id of ids) this.#promised.add(id);
    };
  }

  queued(posted: Posted, seq: bigint): void {
    this.#queued.set(posted.attempt, { ...posted, seq, isInDoubt: this.isErasing, pushedThrough: this.#pushedThrough });
  }

  pushed(seq: bigint): void {
    this.#pushedThrough = seq;
  }

  /** Returns what to call when the erasure has ended. `through` is the end of the queue. */
  erasing(through: bigint): () => void {
    this.#phase++;
    return () => {
      this.#phase++;
      this.#erasedThrough = through;
    };
  }

  /** Call it after every change of the log or the dead letters. */
  check(log: readonly SequencedOp[], letters: readonly Posted[]): void {
    for (const { event_id, seq } of letters.map((posted) => this.#queuedOf(posted)))
      if (seq <= this.#erasedThrough) this.violations.add(`ERA-1: the erased event ${event_id} is a dead letter`);
    let last = { event_id: -1, seq: 0n, lamport: 0n };
    const pushes = new Map(log.filter(({ op }) => op.site !== 0n).map(({ seq, op }) => [seq, op.lamport]));
    for (const op of eventsIn(log)) {
      const event = this.#queuedOf(postedOf(op));
      const { event_id, seq } = event;
      if (seq <= this.#erasedThrough) this.violations.add(`ERA-1: the erased event ${event_id} is in the log`);
      if (seq <= this.#erasedThrough || event.isInDoubt || isFlawed(event)) continue;
      if (seq < last.seq) this.violations.add(`BRK-5: event ${event_id} is stored behind the later ${last.event_id}`);
      else if (op.lamport <= last.lamport)
        this.violations.add(`RLY-20: event ${event_id} loses against the earlier ${last.event_id}`);
      if (op.lamport <= (pushes.get(event.pushedThrough) ?? 0n))
        this.violations.add(`RLY-20: event ${event_id} loses against the earlier push`);
      last = { event_id, seq, lamport: op.lamport };
    }
  }

  /** Call it when all acknowledged events have left the queue. They may be erased afterwards. */
  checkDrained(log: readonly SequencedOp[], letters: readonly Posted[]): void {
    this.check(log, letters);
    const stored = Map.groupBy(eventsIn(log), (op) => postedOf(op).event_id);
    for (const id of this.#promised)
      if (!stored.has(id) && !letters.some(({ event_id }) => event_id === id))
        this.violations.add(`ING-2: the acknowledged event ${id} is lost`);
    this.#promised.clear();
    for (const [id, { length }] of stored)
      if (length > 1) this.violations.add(`ING-2: event ${id} is stored ${length} times`);
  }

  #queuedOf({ attempt }: Posted): Queued {
    return this.#queued.get(attempt)!;
  }
}

/** Pushed ops have a site. */
const eventsIn = (log: readonly SequencedOp[]): Op[] => log.map(({ op }) => op).filter(({ site }) => site === 0n);
