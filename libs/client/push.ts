import { Fault, PUSH_BODY_BYTES_MAX } from '@tidemark/kernel';
import { encodeOp, type Op, OP_FIELDS } from '@tidemark/wire';
import type { PushQueue } from './push-queue.ts';
import type { Stored } from './push-requests.ts';
import {
  type CallOptions,
  checkOps,
  isTransient,
  type RetryBudget,
  segment,
  ServiceError,
  utf8Length,
} from './service.ts';

export interface Progress {
  /** Number of ops, from the first one, that are certainly stored, now or before. */
  readonly stored: number;
  /** Highest seq among them; null if there are none or the relay does not report it. */
  readonly highestSeq: bigint | null;
  /**
   * How many of them the stream already contained, by their ids: from another push, or from an attempt of this one
   * without an answer. Undefined if the relay does not report it, or nothing was sent.
   */
  readonly repeated?: number | undefined;
}

/**
 * `pushed`: every op is stored. `op_refused`: the relay refuses this op; those before it are stored, those after it
 * were not sent. `interrupted`: of the ops after `stored`, the first `unknown` may be stored, the others are not.
 * Continue from `stored` in both cases: ops that are already stored are recognised.
 */
export type PushOutcome =
  | ({ readonly kind: 'pushed' } & Progress)
  | ({ readonly kind: 'op_refused'; readonly op: Op; readonly error: ServiceError } & Progress)
  | ({ readonly kind: 'interrupted'; readonly unknown: number; readonly error: ServiceError } & Progress);

type OnProgress = (progress: Progress) => void;

type Stop =
  | { readonly kind: 'op_refused'; readonly op: Op; readonly error: ServiceError }
  | { readonly kind: 'interrupted'; readonly unknown: number; readonly error: ServiceError };

/** Pushes the ops in their order, batch by batch. Calls `onProgress` after each request that stored some. */
export async function pushAll(
  queue: PushQueue,
  stream: string,
  ops: readonly Op[],
  { signal }: CallOptions,
  onProgress?: OnProgress,
): Promise<PushOutcome> {
  checkOps(ops);
  // Throws for a stream that could not be read.
  segment(stream);
  const push = new Push(queue, stream, signal, onProgress);
  for (const batch of batchesOf(ops)) {
    const stop = batch.kind === 'ops' ? await push.store(batch.ops) : impossible(batch.op, batch.reason);
    if (stop !== null) return { ...stop, ...push.progress };
  }
  return { kind: 'pushed', ...push.progress };
}

class Push {
  readonly #queue: PushQueue;
  readonly #stream: string;
  readonly #signal: AbortSignal | undefined;
  readonly #onProgress: OnProgress | undefined;
  #stored = 0;
  /** How many ops, from the first one, may be stored. */
  #unsure = 0;
  #highestSeq: bigint | null = null;
  #repeated: number | undefined;

  constructor(queue: PushQueue, stream: string, signal: AbortSignal | undefined, onProgress?: OnProgress) {
    this.#queue = queue;
    this.#stream = stream;
    this.#signal = signal;
    this.#onProgress = onProgress;
  }

  get progress(): Progress {
    return { stored: this.#stored, highestSeq: this.#highestSeq, repeated: this.#repeated };
  }

  /** Stores a batch, in pieces that the uplink can carry; null when everything is stored. */
  async store(batch: readonly EncodedOp[]): Promise<Stop | null> {
    const end = this.#stored + batch.length;
    while (this.#stored < end) {
      const left = batch.slice(this.#stored - end);
      const patience = this.#queue.service.patience(this.#signal);
      let piece = left;
      try {
        do piece = this.#queue.uplink.fitting(left);
        while (!(await this.#attempt(piece, patience)));
      } catch (error) {
        if (!(error instanceof ServiceError)) throw error;
        const stop = await this.#afterRefusal(piece, error);
        if (stop !== null) return stop;
        continue;
      }
      this.#onProgress?.(this.progress);
    }
    return null;
  }

  /** False if it failed, and it is time for the next attempt. Throws if there is none. */
  async #attempt(ops: readonly EncodedOp[], patience: RetryBudget): Promise<boolean> {
    const end = this.#stored + ops.length;
    const batch = {
      text: ops.map(({ text }) => text).join(','),
      bytes: ops.reduce((sum, { bytes }) => sum + bytes, 0),
      ops: ops.length,
      tokenRefused: patience.tokenRefused,
    };
    try {
      this.#note(ops.length, await this.#queue.send(this.#stream, batch, this.#signal));
      return true;
    } catch (thrown) {
      if (thrown instanceof ServiceError && thrown.outcome !== 'not-done') this.#unsure = Math.max(this.#unsure, end);
      await patience.afterFailure(thrown, isTransient);
      return false;
    }
  }

  /** Refused ops are halved until the one at fault is found; null if the halves are stored. */
  async #afterRefusal(ops: readonly EncodedOp[], error: ServiceError): Promise<Stop | null> {
    if (!blamesOps(error)) return { kind: 'interrupted', unknown: Math.max(0, this.#unsure - this.#stored), error };
    if (ops.length === 1) return { kind: 'op_refused', op: (ops[0] as EncodedOp).op, error };
    const half = Math.ceil(ops.length / 2);
    return (await this.store(ops.slice(0, half))) ?? this.store(ops.slice(half));
  }

  /** The answer to a repeated op has its old seq, which may be lower than those before. */
  #note(stored: number, { seq, repeated }: Stored): void {
    this.#stored += stored;
    if (repeated !== null) this.#repeated = (this.#repeated ?? 0) + repeated;
    if (seq !== null && (this.#highestSeq === null || seq > this.#highestSeq)) this.#highestSeq = seq;
  }
}

/** 413: the batch or an op is too large. 422: an op is not valid. */
function blamesOps({ status }: ServiceError): boolean {
  return status === 413 || status === 422;
}

function impossible(op: Op, reason: string): Stop {
  return { kind: 'op_refused', op, error: new ServiceError(reason, { status: null, outcome: 'not-done' }) };
}

/** An op with its JSON text. */
interface EncodedOp {
  readonly op: Op;
  readonly text: string;
  /** The size of the text plus a comma. */
  readonly bytes: number;
}

/** Ops for one push, or an op that no relay accepts, with the reason. */
type Batch =
  | { readonly kind: 'ops'; readonly ops: readonly EncodedOp[] }
  | { readonly kind: 'impossible'; readonly op: Op; readonly reason: string };

const BATCH_OPS_MAX = 500;
const FRAME_BYTES = '{"ops":[]}'.length;

/** The ops in their order, in batches that fit into one push. Each op is encoded when its batch is requested. */
function* batchesOf(ops: readonly Op[]): Generator<Batch> {
  let batch: EncodedOp[] = [];
  let bytes = FRAME_BYTES;
  for (const op of ops) {
    const encoded = encode(op);
    const opBytes = encoded.kind === 'text' ? utf8Length(encoded.text) + 1 : Infinity;
    if (batch.length === BATCH_OPS_MAX || bytes + opBytes > PUSH_BODY_BYTES_MAX + 1) {
      if (batch.length > 0) yield { kind: 'ops', ops: batch };
      batch = [];
      bytes = FRAME_BYTES;
    }
    if (encoded.kind === 'impossible') yield { kind: 'impossible', op, reason: encoded.reason };
    else if (bytes + opBytes > PUSH_BODY_BYTES_MAX + 1)
      yield { kind: 'impossible', op, reason: `it is larger than ${PUSH_BODY_BYTES_MAX} bytes` };
    else {
      batch.push({ op, text: encoded.text, bytes: opBytes });
      bytes += opBytes;
    }
  }
  if (batch.length > 0) yield { kind: 'ops', ops: batch };
}

type Encoded =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'impossible'; readonly reason: string };

const isWellFormed = (value: unknown): boolean => typeof value !== 'string' || value.isWellFormed();

export function encode(op: Op): Encoded {
  if (!OP_FIELDS.every(({ key }) => isWellFormed(op[key])))
    return { kind: 'impossible', reason: 'it contains half of a character (a lone surrogate)' };
  try {
    return { kind: 'text', text: encodeOp(op) };
  } catch (thrown) {
    if (!(thrown instanceof Fault)) throw thrown;
    return { kind: 'impossible', reason: thrown.message };
  }
}
