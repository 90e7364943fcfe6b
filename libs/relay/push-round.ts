/** What planning a round needs to know of a waiting push. */
export interface WaitingPush {
  readonly ops: { readonly length: number };
  /** How many of its ops earlier rounds took, from the first. */
  readonly taken: number;
  readonly bytes: number;
  /** A conditional push shares no round, and is never split. */
  readonly condition?: object | null;
}

export interface RoundBounds {
  readonly pushesMax: number;
  /**
   * Ops of one transaction of the store: rounds are filled up to it, and pushes are split. Null if no push is split.
   */
  readonly transactionOps: number | null;
}

/** A round that splits no push ends at this many ops or bytes; one push always fits. */
const ROUND_OPS_MAX = 4000;
const ROUND_BYTES_MAX = 16 * 1024 * 1024;

/** How many ops the next round takes of each push, from the one that waits longest. Later pushes wait on. */
export function planPushRound(waiting: readonly WaitingPush[], { pushesMax, transactionOps }: RoundBounds): number[] {
  const counts: number[] = [];
  let room = transactionOps ?? ROUND_OPS_MAX;
  let bytes = 0;
  for (const push of waiting) {
    if (push.condition) return counts.length === 0 ? [push.ops.length] : counts;
    const left = push.ops.length - push.taken;
    const count = transactionOps === null ? left : Math.min(left, room);
    bytes += push.bytes;
    const isFull = counts.length >= pushesMax || room === 0 || count > room || bytes > ROUND_BYTES_MAX;
    if (counts.length > 0 && isFull) break;
    counts.push(count);
    room -= count;
  }
  return counts;
}
