/** Decides what operators see of a consumer. No I/O. */
import { highest, lowest } from '@tidemark/kernel';
import { type Consumer, type Gap, leaseEndMs, unerasedBatches } from '@tidemark/op-store';
import type { ConsumerStatus } from '@tidemark/wire/responses';

export interface ConsumedStreamFacts {
  readonly head: bigint;
  /** The head at the last erasure. */
  readonly erasedThrough: bigint;
  /** The seqs that restores have left out. Those below the cursor may be missing. */
  readonly jumps: readonly Gap[];
}

export function statusOf(
  consumer: Consumer,
  facts: ConsumedStreamFacts,
  relays: ReadonlyMap<string, number>,
  nowMs: number,
): ConsumerStatus {
  const { stream, name, owner, cursor, movedAtMs, lease, webhook } = consumer;
  const untilMs = leaseEndMs(consumer, relays);
  const failure = webhook?.failure ?? null;
  return {
    stream,
    name,
    kind: webhook === null ? 'consumer' : 'webhook',
    owner,
    cursor,
    head: facts.head,
    lag: lagOf(cursor, facts),
    moved_at: timeOf(movedAtMs),
    holder: lease !== null && untilMs > nowMs ? { worker: lease.worker, until: timeOf(untilMs) } : null,
    failure: failure && { at: timeOf(failure.atMs), reason: failure.reason, attempts: failure.attempts },
    ...(webhook?.filter?.missing && { missing_field: webhook.filter.missing }),
    parked: unerasedBatches(consumer, facts.erasedThrough).map(
      ({ after, last, id, status, atMs, wantsRetry, unsent }) => {
        return { after, last, id, status, at: timeOf(atMs), retry: wantsRetry, ...(unsent && { unsent }) };
      },
    ),
  };
}

const timeOf = (ms: number): string => new Date(ms).toISOString();

function lagOf(cursor: bigint, { head, erasedThrough, jumps }: ConsumedStreamFacts): bigint {
  const done = highest(cursor, erasedThrough);
  const waiting = (from: bigint, to: bigint): bigint => highest(0n, lowest(to, head) - highest(from - 1n, done));
  return jumps.reduce((lag, [from, to]) => lag - waiting(from, to), waiting(1n, head));
}
