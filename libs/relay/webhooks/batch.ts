/** The ops of one request of a webhook: how they are read from the log, named and signed. */
import { hash, type KeyObject } from 'node:crypto';
import { Fault } from '@tidemark/kernel';
import type { OpStore, SequencedOp } from '@tidemark/op-store';
import { encodeOp, quoteJson } from '@tidemark/wire';
import { signRequest } from '@tidemark/wire/vendors';
import { type WebhookContent, type Payload, payloadOf, type ReadyContent } from './payload.ts';
import { isShopifyEvent, respell } from './vendor.ts';

/** The seqs above `after`, up to `last`. */
export interface Range {
  readonly after: bigint;
  readonly last: bigint;
}

export interface WebhookPage extends Range {
  readonly ops: readonly SequencedOp[];
}

export interface WebhookBatch extends Range {
  readonly ops: number;
  readonly content: WebhookContent;
}

export interface BatchLimits {
  readonly ops: number;
  /** The size of the body. A batch has at least one op, however large that is. */
  readonly bytes: number;
}

export type BatchLog = Pick<OpStore, 'read' | 'burnedThrough'>;

export const BATCH_OPS_MAX = 1000;

/** How long ops that were read ahead may be used. They may have been erased since. */
export const AHEAD_MS = 1000;

/** The ops that follow a seq. If there are none yet, it ends where it begins. Throws the faults of the log. */
export async function readPage(
  log: BatchLog,
  stream: string,
  after: bigint,
  limits: BatchLimits,
): Promise<WebhookPage> {
  const { ops, next } = await log.read(stream, after, limits.ops, limits.bytes);
  return { after, last: next, ops };
}

/**
 * Reads all ops of a range that are not erased, whatever the limits of a batch are by now. Throws the faults of the
 * log.
 */
export async function readRange(log: BatchLog, stream: string, range: Range): Promise<SequencedOp[]> {
  const ops: SequencedOp[] = [];
  for (let at = range.after; at < range.last;) {
    const page = await log.read(stream, at, Math.min(Number(range.last - at), BATCH_OPS_MAX));
    ops.push(...page.ops.filter(({ seq }) => seq <= range.last));
    const next = page.next > at ? page.next : await log.burnedThrough(stream, at);
    if (next <= at) {
      const fix = 'after a restore it resumes with the next op of the stream, or when you move its cursor';
      throw new Fault('conflict', `the log lacks the ops ${at + 1n} to ${range.last} of the batch: ${fix}`);
    }
    at = next;
  }
  return ops;
}

/** Makes a batch of as many ops of the page as the limits allow. */
export function batchOf(
  { stream, payload }: { readonly stream: string; readonly payload?: Payload | undefined },
  { after, last, ops }: WebhookPage,
  limits: BatchLimits = { ops: Infinity, bytes: Infinity },
): WebhookBatch {
  const endOf = (count: number): bigint => (count < ops.length ? ops[count - 1]!.seq : last);
  const ofFirst = (count: number, content: WebhookContent): WebhookBatch => ({
    after,
    last: endOf(count),
    ops: count,
    content,
  });
  const allowed = ops.slice(0, limits.ops);
  if (payload && allowed.length === 1) return ofFirst(1, payloadOf(allowed[0]!, payload));
  if (payload && allowed.length > 1)
    return ofFirst(allowed.length, { kind: 'unfit', problem: 'the batch was created before "payload" was set' });
  const start = `{"stream":${quoteJson(stream)},"ops":[`;
  const entries: string[] = [];
  let bytes = Buffer.byteLength(start) + 1;
  for (const { seq, op } of allowed) {
    const entry = `{"seq":${seq},"op":${encodeOp(op)}}`;
    bytes += Buffer.byteLength(entry) + 1;
    if (bytes > limits.bytes && entries.length > 0) break;
    entries.push(entry);
  }
  return ofFirst(entries.length, { kind: 'ready', body: Buffer.from(`${start}${entries.join(',')}]}`) });
}

/** The `webhook-id`. Both ends are in it, so two batches with the same id cover the same seqs. */
export function batchId(generation: string, { after, last }: Range): string {
  return `msg_${hash('sha256', `${generation} ${after} ${last}`).slice(0, 32)}`;
}

/** All headers of one attempt, with a fresh signature. */
export function signedHeaders(
  ownId: string,
  { body, headers, format = 'standard-webhooks' }: ReadyContent,
  keys: readonly KeyObject[],
  nowMs: number,
): Record<string, string> {
  // A vendor that uses Standard Webhooks has an id of its own.
  const id = headers?.['webhook-id'] ?? ownId;
  const signature = signRequest(format, { id, body, nowMs }, keys);
  if (headers === undefined) return signature;
  const all = { ...headers, ...signature };
  // Many handlers read these headers by the names that Svix gives them, and pass only those to its library.
  if (format === 'standard-webhooks') return { ...all, ...respell(signature) };
  return { ...(isShopifyEvent(all) ? respell(all) : all), 'webhook-id': id };
}
