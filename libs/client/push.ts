import { Fault, PUSH_BODY_BYTES_MAX } from '@tidemark/kernel';
import { encodeOp, type Op, OP_FIELDS, parseInt64 } from '@tidemark/wire';
import { Members } from './answer-json.ts';
import { type Answer, type CallOptions, checkOps, segment, type Service, ServiceError, utf8Length } from './service.ts';

interface Progress {
  /** Number of ops, from the first one, that are certainly stored, now or before. */
  readonly stored: number;
  /** Highest seq among them; null if there are none or the relay does not report it. */
  readonly highestSeq: bigint | null;
  /**
   * How many of them the stream already contained, by their ids: from another push, or from an attempt of this one without an answer.
   * undefined: the relay does not report it, or nothing was sent.
   */
  readonly repeated?: number | undefined;
}

/**
 * `pushed`: every op is stored. `op_refused`: the relay refuses this op; those before it are stored, those after it were not sent.
 * `interrupted`: of the ops after `stored`, the first `unknown` may be stored, the others are not. Continue from `stored` in both cases: ops that
 * are already stored are recognised.
 */
export type PushOutcome =
  | ({ readonly kind: 'pushed' } & Progress)
  | ({ readonly kind: 'op_refused'; readonly op: Op; readonly error: ServiceError } & Progress)
  | ({ readonly kind: 'interrupted'; readonly unknown: number; readonly error: ServiceError } & Progress);

type Stop =
  | { readonly kind: 'op_refused'; readonly op: Op; readonly error: ServiceError }
  | { readonly kind: 'interrupted'; readonly unknown: number; readonly error: ServiceError };

/** Pushes the ops in their order, batch by batch. */
export async function pushAll(
  service: Service,
  stream: string,
  ops: readonly Op[],
  options: CallOptions,
): Promise<PushOutcome> {
  checkOps(ops);
  const push = new Push(service, stream, options.signal);
  for (const batch of batchesOf(ops)) {
    const stop = batch.kind === 'ops' ? await push.store(batch.ops) : impossible(batch.op, batch.reason);
    if (stop !== null) return { ...stop, ...push.progress };
  }
  return { kind: 'pushed', ...push.progress };
}

class Push {
  readonly #service: Service;
  readonly #path: string;
  readonly #signal: AbortSignal | undefined;
  #stored = 0;
  #highestSeq: bigint | null = null;
  #repeated: number | undefined;

  constructor(service: Service, stream: string, signal: AbortSignal | undefined) {
    this.#service = service;
    this.#path = `/streams/${segment(stream)}/ops`;
    this.#signal = signal;
  }

  get progress(): Progress {
    return { stored: this.#stored, highestSeq: this.#highestSeq, repeated: this.#repeated };
  }

  /**
   * Stores a batch; null when everything is stored. A refused batch is halved until the op at fault is found. `behind`: how many ops after these
   * may be stored, because the refusal of a larger batch did not rule it out; null: no such refusal.
   */
  async store(ops: readonly EncodedOp[], behind: number | null = null): Promise<Stop | null> {
    let unsure = behind;
    try {
      this.#note(ops.length, await this.#send(ops));
      return null;
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      if (error.outcome !== 'not-done') unsure ??= 0;
      if (!blamesOps(error)) return { kind: 'interrupted', unknown: unsure === null ? 0 : ops.length + unsure, error };
      const [first] = ops;
      if (ops.length === 1 && first !== undefined) return { kind: 'op_refused', op: first.op, error };
    }
    const half = Math.ceil(ops.length / 2);
    const rest = ops.slice(half);
    return (
      (await this.store(ops.slice(0, half), unsure === null ? null : unsure + rest.length)) ?? this.store(rest, unsure)
    );
  }

  #send(ops: readonly EncodedOp[]): Promise<Stored> {
    const headers = { 'content-type': 'application/json' };
    const request = { method: 'POST', path: this.#path, headers, body: pushBody(ops), signal: this.#signal } as const;
    return this.#service.call(request, (answer) => storedIn(answer, ops.length));
  }

  /** The answer to a repeated op has its old seq, which may be lower than those before. */
  #note(stored: number, { seq, repeated }: Stored): void {
    this.#stored += stored;
    if (repeated !== null) this.#repeated = (this.#repeated ?? 0) + Number(repeated);
    if (seq !== null && (this.#highestSeq === null || seq > this.#highestSeq)) this.#highestSeq = seq;
  }
}

/** 413: the batch or an op is too large. 422: an op is not valid. */
function blamesOps({ status }: ServiceError): boolean {
  return status === 413 || status === 422;
}

interface Stored {
  readonly seq: bigint | null;
  readonly repeated: string | null;
}

function storedIn({ headers, body }: Answer, ops: number): Stored {
  const appended = Members.of(body).count('appended');
  if (appended !== ops) throw new Fault('invalid', `appended: ${appended} of ${ops}`);
  const seq = headers.get('tidemark-seq');
  return { seq: seq === null ? null : parseInt64(seq), repeated: headers.get('tidemark-repeated') };
}

function impossible(op: Op, reason: string): Stop {
  return { kind: 'op_refused', op, error: new ServiceError(reason, { status: null, outcome: 'not-done' }) };
}

/** An op with its JSON text. */
interface EncodedOp {
  readonly op: Op;
  readonly text: string;
}

/** Ops for one push, or an op that no relay accepts, with the reason. */
type Batch =
  | { readonly kind: 'ops'; readonly ops: readonly EncodedOp[] }
  | { readonly kind: 'impossible'; readonly op: Op; readonly reason: string };

const BATCH_OPS_MAX = 500;
const FRAME_BYTES = '{"ops":[]}'.length;

function pushBody(ops: readonly EncodedOp[]): string {
  return `{"ops":[${ops.map(({ text }) => text).join(',')}]}`;
}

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
      batch.push({ op, text: encoded.text });
      bytes += opBytes;
    }
  }
  if (batch.length > 0) yield { kind: 'ops', ops: batch };
}

type Encoded =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'impossible'; readonly reason: string };

const isWellFormed = (value: unknown): boolean => typeof value !== 'string' || value.isWellFormed();

function encode(op: Op): Encoded {
  if (!OP_FIELDS.every(({ key }) => isWellFormed(op[key])))
    return { kind: 'impossible', reason: 'it contains half of a character (a lone surrogate)' };
  try {
    return { kind: 'text', text: encodeOp(op) };
  } catch (thrown) {
    if (!(thrown instanceof Fault)) throw thrown;
    return { kind: 'impossible', reason: thrown.message };
  }
}
