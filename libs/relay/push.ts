import { CONDITIONAL_OPS_MAX, Fault } from '@tidemark/kernel';
import type { AppendOutcome, OpStore } from '@tidemark/op-store';
import { type Op, decodePush, encodeOp } from '@tidemark/wire';
import { type StreamWriter, withOutcome } from './stream-writer.ts';

export interface PushResult {
  /** Ops of the request, repeated ones included. */
  readonly appended: number;
  /** Highest seq of the push, old or new; 0 for an empty push. */
  readonly highestSeq: bigint;
  /** Ops that the stream held already. */
  readonly repeated: number;
}

/**
 * Nothing was stored. A pull does not pass erased seqs, so a writer whose cursor is below `floor` goes on from there.
 */
export interface HeadDiffers {
  readonly kind: 'head_differs';
  readonly head: bigint;
  readonly floor: bigint;
}

const PARTLY_KNOWN =
  'the stream has some op ids of this conditional push, and not all: nothing was stored; repeat a push unchanged, and give new ops new ids';

/** Stores the ops of a request at the end of a stream, in their order. Idempotent: a repeat returns the old seqs. */
export class PushService {
  readonly #opStore: Pick<OpStore, 'refusal' | 'floor'>;
  readonly #writer: Pick<StreamWriter, 'append' | 'appendIf'>;

  constructor(opStore: Pick<OpStore, 'refusal' | 'floor'>, writer: Pick<StreamWriter, 'append' | 'appendIf'>) {
    this.#opStore = opStore;
    this.#writer = writer;
  }

  /**
   * Faults: `malformed`, `invalid`, `too_large` before anything is stored; those of the writer and the store. An op
   * that the store can never hold (RLY-12) fails the push with its own fault; the ops before it are stored, it and
   * those after it are not.
   */
  async push(stream: string, body: Uint8Array): Promise<PushResult> {
    const ops = decodePush(body);
    const refused = ops.findIndex((op) => this.#opStore.refusal(op) !== null);
    const storable = refused < 0 ? ops : ops.slice(0, refused);
    const outcomes = storable.length === 0 ? [] : await this.#writer.append(stream, storable, body.length);
    if (refused >= 0) throw this.#refusalOf(ops[refused] as Op, refused === 0 ? 'not-done' : 'partly');
    return pushedOf(outcomes);
  }

  /**
   * Stores all ops or none, if the stream's head is `head` (CON-7). A repeat succeeds wherever the head is. Faults as
   * for `push`, and `conflict` if only some of the op ids are known.
   */
  async pushIf(stream: string, body: Uint8Array, head: bigint): Promise<PushResult | HeadDiffers> {
    const ops = decodePush(body);
    // An empty push has no unknown id, so it would succeed at any head.
    if (ops.length === 0) throw new Fault('invalid', 'ops: a conditional push needs at least one op');
    if (ops.length > CONDITIONAL_OPS_MAX)
      throw new Fault(
        'too_large',
        `ops: a conditional push has at most ${CONDITIONAL_OPS_MAX} ops: nothing was stored`,
      );
    refuseSharedIds(ops);
    const refused = ops.find((op) => this.#opStore.refusal(op) !== null);
    if (refused !== undefined) throw this.#refusalOf(refused, 'not-done');
    const outcome = await this.#writer.appendIf(stream, ops, head, body.length);
    if (outcome.kind === 'partly_known') throw new Fault('conflict', PARTLY_KNOWN);
    if (outcome.kind === 'appended') return pushedOf(outcome.outcomes);
    return { ...outcome, floor: await this.#opStore.floor(stream) };
  }

  #refusalOf(op: Op, outcome: Fault['outcome']): Fault {
    return withOutcome(this.#opStore.refusal(op) as Fault, outcome);
  }
}

/** The store keeps only the first op with an id, which would break "all or none". */
function refuseSharedIds(ops: readonly Op[]): void {
  for (const [at, op] of ops.entries()) {
    const first = ops.findIndex(({ opId }) => opId === op.opId);
    if (first < at && encodeOp(ops[first] as Op) !== encodeOp(op))
      throw new Fault(
        'invalid',
        `ops[${at}].op_id: is also the id of ops[${first}], which differs: nothing was stored; give each op its own id`,
      );
  }
}

function pushedOf(outcomes: readonly AppendOutcome[]): PushResult {
  let highestSeq = 0n;
  let repeated = 0;
  for (const { kind, seq } of outcomes) {
    if (seq > highestSeq) highestSeq = seq;
    if (kind === 'existing') repeated++;
  }
  return { appended: outcomes.length, highestSeq, repeated };
}
