import { type Clock, Fault, type Sleeper, asFault, isInputFault } from '@tidemark/kernel';
import type { AppendOutcome, ConditionalOutcome, ConditionFailed, OpStore } from '@tidemark/op-store';
import type { Op } from '@tidemark/wire';
import { planPushRound } from './push-round.ts';

export interface StreamWriterOptions {
  readonly opStore: Pick<OpStore, 'append' | 'appendIf'>;
  readonly clock: Clock;
  readonly sleeper: Sleeper;
  readonly metrics: {
    /** A round has ended. */
    round(pushes: number, ops: number): void;
    /** A push was answered before its round ended. */
    late(): void;
  };
  /**
   * The deadline, counted from the call of `append`. After it the push gets its response, whatever becomes of its round
   * (RLY-10).
   */
  readonly deadlineMs: number;
  /** Pushes that wait or are being written, over all streams; more are refused (OPS-4). */
  readonly pushesMax: number;
  /** Their bytes, as the callers count them. */
  readonly bytesMax: number;
  /** Pushes that share a round at most; 1: none do. */
  readonly roundPushesMax?: number;
  /**
   * Ops that the store writes in one transaction, if these are few (RLY-8): each round is filled up to them, from one
   * push or several. Unset: the store takes any number, and no push is split.
   */
  readonly transactionOps?: number | undefined;
}

/** One stream may use this share of the queue, so that it cannot block the others. */
const STREAM_SHARE = 0.5;
const RETRY_WHEN_FULL_MS = 1000;

interface Load {
  pushes: number;
  bytes: number;
}

/** A stream with a running round. */
interface Queue extends Load {
  /** Pushes with ops that no round has taken, the oldest first. */
  readonly waiting: Push[];
}

interface Condition {
  readonly head: bigint;
  readonly refuse: (failed: ConditionFailed) => void;
}

interface Push {
  readonly condition: Condition | null;
  readonly queue: Queue;
  readonly ops: readonly Op[];
  readonly bytes: number;
  /** How many of its ops rounds have taken, from the first. */
  taken: number;
  /** The outcomes of the rounds that have ended. */
  outcomes: readonly AppendOutcome[];
  isAnswered: boolean;
  /** The round that writes ops of it now. */
  round: Round | null;
  readonly resolve: (outcomes: readonly AppendOutcome[]) => void;
  readonly reject: (fault: Fault) => void;
}

/** The ops of one push in one round. */
interface Piece {
  readonly push: Push;
  readonly ops: readonly Op[];
}

/** One append. */
interface Round {
  readonly pieces: readonly Piece[];
  /**
   * Aborts when every push of the round was answered before it ended. It is null if the store writes a round at once,
   * so nothing can be saved.
   */
  readonly controller: AbortController | null;
}

/**
 * Joins pushes that wait for the same stream into one append, and answers each by itself:
 *
 *     push A ─▶ round 1 (A) ────────────────▶ A answered
 *     push B ─▶ waits ─┐
 *     push C ─▶ waits ─┴▶ round 2 (B, C) ───▶ B and C answered
 *
 * Pushes of a stream are stored in the order of their arrival, the ops of a push together. A round that fails because
 * of its input is repeated push by push, so that a bad push fails alone. If a transaction of the store holds few ops, a
 * push may take several rounds; it is answered after the last one. A conditional push keeps its place, and has a round
 * of its own.
 */
export class StreamWriter {
  readonly #options: StreamWriterOptions;
  readonly #deadlines: Deadlines<Push>;
  readonly #queues = new Map<string, Queue>();
  readonly #load: Load = { pushes: 0, bytes: 0 };

  constructor(options: StreamWriterOptions) {
    this.#options = options;
    this.#deadlines = new Deadlines(options.clock, options.sleeper, (push) => this.#expire(push));
  }

  /** Pushes that wait or are being written, over all streams. */
  get load(): Readonly<Load> {
    return this.#load;
  }

  /**
   * Appends like OpStore.append. `bytes`: what the ops count against the bound.
   * Faults: `overloaded` (nothing is stored), `deadline` (not done if no round had begun, else unknown), those of the
   * store; ops of earlier rounds stay stored.
   */
  append(stream: string, ops: readonly Op[], bytes: number): Promise<readonly AppendOutcome[]> {
    return new Promise((resolve, reject) => this.#enqueue(stream, { ops, bytes, condition: null, resolve, reject }));
  }

  /** Appends like OpStore.appendIf. Throws the same faults as `append`. */
  appendIf(stream: string, ops: readonly Op[], head: bigint, bytes: number): Promise<ConditionalOutcome> {
    return new Promise((settle, reject) => {
      const resolve = (outcomes: readonly AppendOutcome[]): void => settle({ kind: 'appended', outcomes });
      this.#enqueue(stream, { ops, bytes, condition: { head, refuse: settle }, resolve, reject });
    });
  }

  #enqueue(stream: string, request: Pick<Push, 'ops' | 'bytes' | 'condition' | 'resolve' | 'reject'>): void {
    const { ops, bytes, condition, resolve, reject } = request;
    const known = this.#queues.get(stream);
    const queue = known ?? { waiting: [], pushes: 0, bytes: 0 };
    const problem = this.#fullness(queue, bytes);
    if (problem !== null) return reject(new Fault('overloaded', problem, { retryAfterMs: RETRY_WHEN_FULL_MS }));
    const push: Push = {
      queue,
      ops,
      bytes,
      condition,
      taken: 0,
      outcomes: [],
      isAnswered: false,
      round: null,
      resolve,
      reject,
    };
    this.#count(push, 1);
    this.#deadlines.add(push, this.#options.deadlineMs);
    queue.waiting.push(push);
    if (known === undefined) void this.#writeRounds(stream, queue);
  }

  /** A push is always accepted when nothing is before it, however large it is. */
  #fullness(queue: Queue, bytes: number): string | null {
    const { pushesMax, bytesMax } = this.#options;
    if (exceeds(this.#load, bytes, pushesMax, bytesMax)) return 'too many pushes are waiting: this one was not stored';
    if (exceeds(queue, bytes, pushesMax * STREAM_SHARE, bytesMax * STREAM_SHARE))
      return 'too many pushes to this stream are waiting: this one was not stored';
    return null;
  }

  /** Writes one round after another until no push waits. Never rejects. */
  async #writeRounds(stream: string, queue: Queue): Promise<void> {
    this.#queues.set(stream, queue);
    while (queue.waiting.length > 0) await this.#write(stream, this.#nextRound(queue));
    this.#queues.delete(stream);
  }

  #nextRound({ waiting }: Queue): Round {
    const { roundPushesMax: pushesMax = Infinity, transactionOps = null } = this.#options;
    const pieces = planPushRound(waiting, { pushesMax, transactionOps }).map((count, at): Piece => {
      const push = waiting[at] as Push;
      const from = push.taken;
      push.taken += count;
      return { push, ops: count === push.ops.length ? push.ops : push.ops.slice(from, push.taken) };
    });
    // Only the last push of a round can have ops left.
    const { push: last } = pieces.at(-1) as Piece;
    waiting.splice(0, last.taken === last.ops.length ? pieces.length : pieces.length - 1);
    return this.#begin(pieces);
  }

  #begin(pieces: readonly Piece[]): Round {
    const controller = this.#options.transactionOps === undefined ? null : new AbortController();
    const round = { pieces, controller };
    for (const { push } of pieces) push.round = round;
    return round;
  }

  async #write(stream: string, { pieces, controller }: Round): Promise<void> {
    const ops = pieces.length === 1 ? (pieces[0] as Piece).ops : pieces.flatMap((piece) => piece.ops);
    const { condition } = (pieces[0] as Piece).push;
    try {
      if (condition !== null) return await this.#writeIf(stream, pieces[0] as Piece, condition, controller?.signal);
      const outcomes = await this.#options.opStore.append(stream, ops, controller?.signal);
      this.#options.metrics.round(pieces.length, ops.length);
      if (pieces.length === 1) return this.#stored(pieces[0] as Piece, outcomes);
      let at = 0;
      for (const piece of pieces) this.#stored(piece, outcomes.slice(at, (at += piece.ops.length)));
    } catch (thrown) {
      const fault = asFault(thrown);
      // One push is at fault. Nothing of the round is stored, so the others can be appended as if they were alone.
      if (pieces.length > 1 && isInputFault(fault) && fault.outcome === 'not-done') {
        for (const piece of pieces) await this.#writeAlone(stream, piece);
      } else {
        for (const { push } of pieces) this.#failed(push, pieces.length > 1 ? ofSeveral(fault) : fault);
      }
    }
  }

  async #writeIf(stream: string, piece: Piece, { head, refuse }: Condition, signal?: AbortSignal): Promise<void> {
    const outcome = await this.#options.opStore.appendIf(stream, piece.ops, head, signal);
    if (outcome.kind === 'appended') {
      this.#options.metrics.round(1, piece.ops.length);
      return this.#stored(piece, outcome.outcomes);
    }
    this.#leave(piece.push);
    if (this.#maySettle(piece.push)) refuse(outcome);
  }

  async #writeAlone(stream: string, piece: Piece): Promise<void> {
    if (piece.push.isAnswered) this.#leave(piece.push);
    else await this.#write(stream, this.#begin([piece]));
  }

  #stored({ push }: Piece, outcomes: readonly AppendOutcome[]): void {
    push.outcomes = push.outcomes.length === 0 ? outcomes : [...push.outcomes, ...outcomes];
    push.round = null;
    if (push.outcomes.length < push.ops.length && !push.isAnswered) return;
    this.#leave(push);
    if (this.#maySettle(push)) push.resolve(push.outcomes);
  }

  /** The ops that no round has taken are not stored. */
  #failed(push: Push, fault: Fault): void {
    this.#leave(push);
    if (this.#maySettle(push)) push.reject(push.outcomes.length > 0 ? ofTheRest(fault) : fault);
  }

  /** Returns true only once for each push. */
  #maySettle(push: Push): boolean {
    if (push.isAnswered) return false;
    this.#deadlines.remove(push);
    return (push.isAnswered = true);
  }

  /** The push neither waits nor is in a round any more. */
  #leave(push: Push): void {
    push.round = null;
    this.#dropRest(push);
    this.#count(push, -1);
  }

  #dropRest(push: Push): void {
    const { waiting } = push.queue;
    const at = waiting.indexOf(push);
    if (at >= 0) waiting.splice(at, 1);
  }

  /** A push that is in a round leaves only when the round has ended: it may yet be stored. */
  #expire(push: Push): void {
    const secs = this.#options.deadlineMs / 1000;
    const { round } = push;
    if (round === null)
      return this.#failed(push, new Fault('deadline', `timed out: waited ${secs} s for earlier pushes to this stream`));
    this.#dropRest(push);
    this.#options.metrics.late();
    const unclear = `the store did not respond within ${secs} s: the push may be stored`;
    if (this.#maySettle(push)) push.reject(new Fault('deadline', unclear, { outcome: 'unknown' }));
    if (round.pieces.every((piece) => piece.push.isAnswered)) round.controller?.abort();
  }

  #count({ queue, bytes }: Push, sign: 1 | -1): void {
    queue.pushes += sign;
    queue.bytes += sign * bytes;
    this.#load.pushes += sign;
    this.#load.bytes += sign * bytes;
  }
}

function exceeds(load: Readonly<Load>, bytes: number, pushesMax: number, bytesMax: number): boolean {
  return load.pushes > 0 && (load.pushes + 1 > pushesMax || load.bytes + bytes > bytesMax);
}

/** Adjusts the fault of a round of several pushes, where it is unknown which of them was stored. */
function ofSeveral(fault: Fault): Fault {
  return fault.outcome === 'partly' ? withOutcome(fault, 'unknown') : fault;
}

/** Adjusts the fault of a push whose first ops were stored by earlier rounds. */
function ofTheRest(fault: Fault): Fault {
  return fault.outcome === 'not-done' ? withOutcome(fault, 'partly') : fault;
}

export function withOutcome(fault: Fault, outcome: Fault['outcome']): Fault {
  const { code, message, retryAfterMs } = fault;
  return new Fault(code, message, { outcome, cause: fault, ...(retryAfterMs === undefined ? {} : { retryAfterMs }) });
}

/**
 * Deadlines of equal length, which therefore end in the order in which they began: one timer serves any number. `onEnd`
 * is called once for each that was not removed before.
 */
export class Deadlines<T> {
  readonly #clock: Clock;
  readonly #sleeper: Sleeper;
  readonly #onEnd: (item: T) => void;
  /** The deadlines, in the order in which they end. */
  readonly #ends = new Map<T, number>();
  #isWatching = false;

  constructor(clock: Clock, sleeper: Sleeper, onEnd: (item: T) => void) {
    this.#clock = clock;
    this.#sleeper = sleeper;
    this.#onEnd = onEnd;
  }

  add(item: T, ms: number): void {
    this.#ends.set(item, this.#clock.monotonic() + ms);
    if (!this.#isWatching) void this.#watch();
  }

  remove(item: T): void {
    this.#ends.delete(item);
  }

  /** Sleeps from the first end to the next, and stops when there is none. */
  async #watch(): Promise<void> {
    this.#isWatching = true;
    for (;;) {
      const first = this.#ends.entries().next();
      if (first.done === true) break;
      const [item, endMs] = first.value;
      const leftMs = endMs - this.#clock.monotonic();
      if (leftMs > 0) await this.#sleeper.sleep(leftMs);
      else if (this.#ends.delete(item)) this.#onEnd(item);
    }
    this.#isWatching = false;
  }
}
