import type { KeyObject } from 'node:crypto';
import { asFault, type Runtime } from '@tidemark/kernel';
import type { SignedFormat } from '@tidemark/wire/vendors';
import { type WebhookBatch, signedHeaders } from './batch.ts';
import type { Reply } from './settle.ts';

export interface WebhookRequest {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
}

export interface RequestOptions extends Runtime {
  /** Ends within a fixed time, and at once when `signal` aborts. Never rejects. */
  post(request: WebhookRequest, signal: AbortSignal): Promise<Reply>;
  /** The keys that the file has now. Rejects with what the operator has to fix. */
  keysIn(secretFile: string, format?: SignedFormat): Promise<readonly KeyObject[]>;
  /** While it has a reason, no request is made. */
  readonly hold: { readonly reason: string | null };
}

/** Signs and posts a batch once, or returns why it was withheld. Never rejects. */
export async function postBatch(
  options: RequestOptions,
  { url, secretFile }: { readonly url: string; readonly secretFile: string },
  id: string,
  { content }: WebhookBatch,
  signal: AbortSignal,
): Promise<Reply> {
  const { hold, clock } = options;
  if (content.kind === 'unfit') return { kind: 'withheld', reason: content.problem, cause: 'unsent' };
  if (hold.reason !== null) return { kind: 'withheld', reason: hold.reason, cause: 'unsent' };
  let keys: readonly KeyObject[];
  try {
    keys = await options.keysIn(secretFile, content.format);
  } catch (thrown) {
    return { kind: 'withheld', reason: asFault(thrown).message, cause: 'unsent' };
  }
  const headers = signedHeaders(id, content, keys, clock.now());
  const reply = await options.post({ url, headers, body: content.body }, signal);
  return signal.aborted && reply.kind === 'unanswered'
    ? { kind: 'withheld', reason: 'the relay is shutting down' }
    : reply;
}
