import type { FastifyReply, FastifyRequest } from 'fastify';
import { type FoldWorker, type OpWaited, waitForOp } from '@tidemark/fold';
import { type Clock, Fault } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';
import { type Answer, once, assertStillAllowed, serialize, waitMs, whenGone } from '@tidemark/service-kit';
import { parseInt64, parseListLimit } from '@tidemark/wire';

const PAGE_MAX = 1000;

/** Returns the page size from the parameter `limit`. Higher limits are lowered to 1000. */
export function limitOf(query: Record<string, unknown>): number {
  return Math.min(parseListLimit(once(query, 'limit')), PAGE_MAX);
}

export interface Read {
  readonly stream: string;
  readonly query: Record<string, unknown>;
  readonly request: FastifyRequest;
  readonly reply: FastifyReply;
}

/**
 * Resolves to undefined if the stream is folded far enough or the request did not ask to wait, and otherwise to a 504
 * with the watermark.
 */
export type ReadWait = (read: Read) => Promise<Answer | undefined>;

/**
 * `min_seq` waits until the stream is folded through that seq, `min_op` until the op with that id is folded (FLD-8).
 * The wait ends after `wait` seconds, when the reader disconnects, and when the service stops.
 */
export function readWait(parts: {
  readonly worker: Pick<FoldWorker, 'waitFor'>;
  readonly opStore: Pick<OpStore, 'seqOf'>;
  readonly clock: Clock;
  readonly stopping: AbortSignal;
}): ReadWait {
  return async ({ stream, query, request, reply }) => {
    const [minSeq, minOp, ms] = [minSeqOf(query), minOpOf(query), waitMs(query)];
    if (minSeq !== undefined && minOp !== undefined)
      throw new Fault('malformed', 'min_op: cannot be combined with min_seq');
    if (minSeq === undefined && minOp === undefined) return undefined;
    const over = ms > 0 ? AbortSignal.any([parts.stopping, whenGone(request, reply)]) : parts.stopping;
    const waitFor = parts.worker.waitFor.bind(parts.worker);
    const waited =
      minOp === undefined
        ? { seq: minSeq ?? 0n, ...(await waitFor(stream, minSeq ?? 0n, ms, over)) }
        : await waitForOp({ ...parts, waitFor }, stream, minOp, ms, over);
    // The token may have expired during the wait.
    if (ms > 0) await assertStillAllowed(request);
    return late(waited);
  };
}

function minSeqOf(query: Record<string, unknown>): bigint | undefined {
  const text = once(query, 'min_seq');
  if (text === undefined) return undefined;
  const minSeq = parseInt64(text);
  if (minSeq === null || minSeq < 0n) throw new Fault('malformed', 'min_seq: must be a seq, 0 or higher');
  return minSeq;
}

function minOpOf(query: Record<string, unknown>): string | undefined {
  const text = once(query, 'min_op');
  if (text === '') throw new Fault('malformed', 'min_op: must be the id of an op');
  return text;
}

/** `Tidemark-Seq` is the seq that was waited for, or 0 if the log does not hold the op, which may never arrive. */
function late({ reached, mark, seq }: OpWaited): Answer | undefined {
  if (reached) return undefined;
  const what = seq === null ? 'in time: the log does not hold the op yet' : `through ${seq} in time`;
  const foldedThrough = mark?.watermark.foldedThrough ?? 0n;
  return {
    status: 504,
    body: serialize({ error: `not folded ${what}`, folded_through: foldedThrough }),
    headers: { 'tidemark-outcome': 'not-done', 'tidemark-seq': String(seq ?? 0n) },
  };
}
