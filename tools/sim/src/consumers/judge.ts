import type { Consumer } from '@tidemark/op-store';
import type { Reply, WebhookRequest } from '@tidemark/relay';

export const OPERATOR = 'operator';

export function seqsIn({ body }: WebhookRequest): number[] {
  return (JSON.parse(body.toString()) as { ops: { seq: number }[] }).ops.map(({ seq }) => seq);
}

const seqsBetween = (after: bigint, last: bigint): number[] =>
  Array.from({ length: Number(last - after) }, (_, at) => Number(after) + at + 1);

/** Without strict order, a later op may pass this many that got one of these statuses, or no response. */
const PASSED_MAX = 10;
const PASSABLE = [401, 403, 422, 502, 503, 504];

/** Sees every write of the row, every request and every effect, and notes what breaks CON-1 to CON-5. */
export class Judge {
  readonly violations = new Set<string>();
  /** Ops that a worker has handled, or for which the receiver has answered a 2xx. */
  readonly done = new Set<number>();
  /** Ops for which the receiver has answered the status that parks. */
  readonly refused = new Set<number>();
  readonly parked = new Set<number>();
  erasedThrough = 0;
  /** From a move on, ops may have further ids and effects. */
  wasMoved = false;
  readonly #holders = new Map<string, string>();
  readonly #ids = new Map<number, string>();
  readonly #effects = new Set<number>();
  readonly #isUnordered: boolean;
  /** Ops whose failure allows a relay to try later ones. Empty with strict order. */
  readonly #passable = new Set<number>();
  /** Those of them after which a later op was sent. */
  readonly #passed = new Set<number>();
  #lastEffect = 0;

  constructor(isUnordered: boolean) {
    this.#isUnordered = isUnordered;
  }

  saved(by: string, before: Consumer | null, after: Consumer): void {
    if (after.lease !== null && !this.#holders.has(after.lease.token)) this.#holders.set(after.lease.token, by);
    if (before === null || by === OPERATOR) return;
    for (const seq of after.webhook?.parked.flatMap((batch) => seqsBetween(batch.after, batch.last)) ?? []) {
      this.parked.add(seq);
      const mayBeParked = this.refused.has(seq) || seq <= this.erasedThrough || this.#isOvertaken(seq);
      this.#expect(mayBeParked, 'CON-3: an op is parked that nobody refused');
    }
    if (after.cursor === before.cursor) return;
    this.#expect(after.cursor > before.cursor, 'CON-1: the cursor fell without a move');
    const holder = this.#holders.get(before.lease?.token ?? '');
    this.#expect(holder === by, 'CON-1: a process without the lease changed the cursor');
    const passed = seqsBetween(before.cursor, after.cursor).every((seq) => this.#isSettled(seq));
    this.#expect(passed, 'CON-2, CON-3: the cursor passed an op that was not handled');
  }

  /** When a relay makes the request. */
  sent(request: WebhookRequest): void {
    const [id, seqs] = [request.headers['webhook-id']!, seqsIn(request)];
    const open = seqsBetween(0n, BigInt(seqs[0]! - 1)).filter((seq) => !this.#isSettled(seq));
    const isNext = open.length <= PASSED_MAX && open.every((seq) => this.#passable.has(seq));
    for (const seq of open) if (this.#passable.has(seq)) this.#passed.add(seq);
    this.#expect(isNext, 'CON-4: a batch was sent before the one before it was accepted or parked');
    for (const seq of seqs) {
      this.#expect(this.wasMoved || (this.#ids.get(seq) ?? id) === id, 'CON-5: an op has two ids');
      this.#ids.set(seq, id);
    }
  }

  /** When a relay learns how its request has ended. */
  replied(request: WebhookRequest, reply: Reply): void {
    if (!this.#isUnordered || (reply.kind === 'answered' && !PASSABLE.includes(reply.status))) return;
    for (const seq of seqsIn(request)) this.#passable.add(seq);
  }

  /** Called by a receiver that stores the ids with its effects. */
  applied(seq: number): void {
    this.#expect(this.wasMoved || !this.#effects.has(seq), 'CON-5: an op had two effects');
    this.#effects.add(seq);
    if (this.wasMoved || this.refused.has(seq) || this.#passed.has(seq) || seq <= this.erasedThrough) return;
    this.#expect(seq > this.#lastEffect, 'CON-5: effects are out of order');
    this.#lastEffect = seq;
  }

  ended(head: bigint): void {
    const hasAll = seqsBetween(BigInt(this.erasedThrough), head).every((seq) => this.#effects.has(seq));
    this.#expect(hasAll, 'CON-5: the receiver lacks an op');
  }

  #isOvertaken(seq: number): boolean {
    const following = seqsBetween(BigInt(seq), BigInt(seq + PASSED_MAX));
    return this.#passable.has(seq) && following.some((later) => this.done.has(later));
  }

  #isSettled(seq: number): boolean {
    return this.done.has(seq) || this.parked.has(seq) || seq <= this.erasedThrough;
  }

  #expect(fact: boolean, otherwise: string): void {
    if (!fact) this.violations.add(otherwise);
  }
}
