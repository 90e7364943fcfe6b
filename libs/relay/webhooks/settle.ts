/** What the end of a request means for the row of its webhook. Pure. */
import type { Random } from '@tidemark/kernel';
import type { ConsumerKey, ParkedBatch, WebhookState } from '@tidemark/op-store';
import { quoted } from '@tidemark/wire/checks';
import type { Batch, BatchLimits } from './batch.ts';

export interface ReceiverResponse {
  readonly kind: 'answered';
  readonly status: number;
  /** The header Retry-After. */
  readonly retryAfter?: string | undefined;
}

interface NoResponse {
  /** `withheld`: the relay did not make the request, or gave it up. */
  readonly kind: 'unanswered' | 'withheld';
  readonly reason: string;
  /** Unless this is `unsent`, the receiver may have got the request. */
  readonly cause?: 'unsent' | 'timeout' | undefined;
}

export type Reply = ReceiverResponse | NoResponse;

export type Verdict =
  | { readonly kind: 'accepted' }
  | { readonly kind: 'parked'; readonly status: number }
  | { readonly kind: 'failed'; readonly reason: string };

export const PARKED_MAX = 100;

/**
 * Only the receiver parks a batch, by a status of `parkOn`: no number of failures does, or an outage would park all.
 */
export function verdictOf(reply: Reply, parkOn: readonly number[], parked: number): Verdict {
  if (reply.kind !== 'answered') return { kind: 'failed', reason: reply.reason };
  const { status } = reply;
  const answered = `the receiver returned ${status}`;
  if (status >= 200 && status < 300) return { kind: 'accepted' };
  if (status >= 300 && status < 400)
    return { kind: 'failed', reason: `${answered}, and redirects are not followed: set url to the final address` };
  if (!parkOn.includes(status)) return { kind: 'failed', reason: answered };
  if (parked < PARKED_MAX) return { kind: 'parked', status };
  return { kind: 'failed', reason: `${answered}, and ${PARKED_MAX} batches are parked already: retry or drop some` };
}

export const isUnsent = (reply: Reply): boolean => reply.kind !== 'answered' && reply.cause === 'unsent';
export const isTooLarge = (reply: Reply): boolean => reply.kind === 'answered' && reply.status === 413;

/** Statuses that refuse a request before it is handled. Any other may follow a commit, such as a proxy's 502. */
const REFUSALS: ReadonlySet<number> = new Set([401, 403, 404, 405, 413, 429]);

export const mayBeApplied = (reply: Reply): boolean =>
  reply.kind === 'answered' ? !REFUSALS.has(reply.status) : !isUnsent(reply);

/** What to append to the reason of a failure that retries alone may never end. */
export function fixOf(
  reply: Reply,
  { after, last, ops, content }: Batch,
  { stream, name, limits }: ConsumerKey & { readonly limits: BatchLimits },
): string {
  const move = `tidemark consumers move ${quoted(stream)} ${name}`;
  const skip = `or skip it with \`${move} ${last}\``;
  const recut = `rebatch it with \`${move} ${after}\`, which repeats its ops under new ids`;
  if (content.kind === 'unfit') return ops > 1 ? `: ${recut}` : `: fix the webhooks file, ${skip}`;
  if (isTooLarge(reply)) {
    const size = `of ${content.body.length} bytes`;
    if (ops === 1) return ` to one op ${size}: raise its size limit, add 413 to park_on, ${skip}`;
    return ` to a batch ${size} that it may have applied before: raise its size limit, or ${recut}`;
  }
  if (content.format === 'linear' && reply.kind === 'answered' && reply.status === 400)
    return `, as Linear's library does for a body older than 60 seconds: see docs/handlers.md#linear, ${skip}`;
  // A size limit can also show as a 400, a 500 or a closed connection.
  if (ops > limits.ops && mayBeApplied(reply))
    return `; this batch of ${ops} ops was created before "batch" was lowered: if it is too large, ${recut}`;
  const isSlow = reply.kind === 'unanswered' && reply.cause === 'timeout' && ops > 1;
  return isSlow ? `: if a batch of ${ops} ops takes too long, lower "batch" and ${recut}` : '';
}

/** Operators name a batch by its last seq. After a move two may end there, and the one that has all their ops stays. */
export function withParked({ parked }: WebhookState, batch: ParkedBatch): readonly ParkedBatch[] {
  if (parked.some(({ after, last }) => last === batch.last && after < batch.after)) return parked;
  return [...parked.filter(({ last }) => last < batch.last), batch, ...parked.filter(({ last }) => last > batch.last)];
}

const PAUSE_MS_FIRST = 1000;
const PAUSE_MS_MAX = 300_000;
const RETRY_AFTER_MS_MAX = 3_600_000;

/** The wait after so many failures in a row. Jitter takes up to half of it off, so it never comes close to nothing. */
export function pauseMs(attempts: number, random: Random): number {
  return Math.min(PAUSE_MS_FIRST * 2 ** (attempts - 1), PAUSE_MS_MAX) * (1 - random.fraction() / 2);
}

/** Returns the wait that the receiver asks for, in seconds or as a date, or null if it asks for none. */
export function askedPauseMs(reply: Reply, nowMs: number): number | null {
  const text = reply.kind === 'answered' ? (reply.retryAfter ?? '') : '';
  const dateMs = text.endsWith('GMT') ? Date.parse(text) : NaN;
  const ms = /^\d+$/.test(text) ? 1000 * Number(text) : dateMs - nowMs;
  return Number.isNaN(ms) ? null : Math.min(Math.max(ms, PAUSE_MS_FIRST), RETRY_AFTER_MS_MAX);
}
