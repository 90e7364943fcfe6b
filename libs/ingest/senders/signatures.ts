import { type KeyObject, createHmac, timingSafeEqual } from 'node:crypto';
import { Fault } from '@tidemark/kernel';
import { SIGNED_FORMATS, type SenderFormat, type SignedFormat } from '@tidemark/tables';
import { JsonNumber } from '@tidemark/wire';
import { type Headers, requiredHeader, webhookHeader } from './headers.ts';
import { objectOrNull } from './record-text.ts';

/** What the headers of a request say about its body. */
export interface Signature {
  readonly kind: 'signature';
  /** What is signed before the body. */
  readonly prefix: string;
  /** One of them must be right. */
  readonly digests: readonly Buffer[];
}

/** Why a signature is refused. The error never quotes a header. */
export interface BadSignature {
  readonly kind: 'bad';
  readonly reason: 'header' | 'time' | 'mismatch';
  readonly error: string;
}

const TIME_OFF_SECS_MAX = 300;

/** Checks all that can be checked without the body: the form of the headers, and the time of the signature. */
export function readSignature(format: SignedFormat, headers: Headers, nowMs: number): Signature | BadSignature {
  try {
    const { prefix, digests, seconds } = SCHEMES[format].read(headers);
    return (seconds === null ? null : checkTime(seconds, nowMs)) ?? { kind: 'signature', prefix, digests };
  } catch (thrown) {
    if (!(thrown instanceof Fault)) throw thrown;
    return { kind: 'bad', reason: 'header', error: `${thrown.message}; the table takes the format ${format}` };
  }
}

/** Null if one of the keys has signed these very bytes. Digests are compared in constant time. */
export function verify(signature: Signature, body: Uint8Array, keys: readonly KeyObject[]): BadSignature | null {
  for (const key of keys) {
    const right = createHmac('sha256', key).update(signature.prefix, 'latin1').update(body).digest();
    if (signature.digests.some((digest) => timingSafeEqual(digest, right))) return null;
  }
  const error = 'the signature does not match: the sender has another secret, or the body was modified in transit';
  return { kind: 'bad', reason: 'mismatch', error };
}

/** Checks the time of a format that has it in the body. This parses the body, so call it after `verify`. */
export function checkBodyTime(format: SenderFormat, body: Uint8Array, nowMs: number): BadSignature | null {
  if (format !== 'linear') return null;
  const ms = objectOrNull(Buffer.from(body).toString())?.members.get('webhookTimestamp');
  if (ms instanceof JsonNumber) return checkTime(Number(ms.text) / 1000, nowMs);
  return { kind: 'bad', reason: 'time', error: 'the body has no webhookTimestamp; the table takes the format linear' };
}

/** The format whose signature header the request has; null if it has none. */
export function signedAs(headers: Headers): SignedFormat | null {
  return SIGNED_FORMATS.find((format) => SCHEMES[format].headers.some((name) => headers[name] !== undefined)) ?? null;
}

interface Scheme {
  /** The names under which the signature may come. */
  readonly headers: readonly string[];
  /** Throws a Fault for a header that is missing or malformed. `seconds` is null if no header has a signed time. */
  read(headers: Headers): Omit<Signature, 'kind'> & { readonly seconds: number | null };
}

const SCHEMES: Readonly<Record<SignedFormat, Scheme>> = {
  'standard-webhooks': {
    headers: ['webhook-signature', 'svix-signature'],
    read(headers) {
      const entries = webhookHeader(headers, 'signature').split(' ');
      const digests = digestsIn(entries, /^v1,([A-Za-z0-9+/]{43}=)$/, 'base64', 'webhook-signature has no v1,<base64>');
      const time = webhookHeader(headers, 'timestamp');
      const seconds = secondsOf(time, 'webhook-timestamp is not a number of seconds');
      return { prefix: `${webhookHeader(headers, 'id')}.${time}.`, digests, seconds };
    },
  },
  github: {
    headers: ['x-hub-signature-256'],
    read(headers) {
      const entries = [requiredHeader(headers, 'X-Hub-Signature-256')];
      const digests = digestsIn(entries, /^sha256=([0-9a-f]{64})$/i, 'hex', 'X-Hub-Signature-256 is not sha256=<hex>');
      return { prefix: '', digests, seconds: null };
    },
  },
  stripe: {
    headers: ['stripe-signature'],
    read(headers) {
      const entries = requiredHeader(headers, 'Stripe-Signature').split(/, */);
      const digests = digestsIn(entries, /^v1=([0-9a-f]{64})$/i, 'hex', 'Stripe-Signature has no v1=<hex>');
      const time = entries.find((entry) => entry.startsWith('t='))?.slice(2) ?? '';
      return { prefix: `${time}.`, digests, seconds: secondsOf(time, 'Stripe-Signature has no t=<seconds>') };
    },
  },
  shopify: {
    headers: ['x-shopify-hmac-sha256'],
    read(headers) {
      const entries = [requiredHeader(headers, 'X-Shopify-Hmac-Sha256')];
      const digests = digestsIn(entries, /^([A-Za-z0-9+/]{43}=)$/, 'base64', 'X-Shopify-Hmac-Sha256 is not <base64>');
      return { prefix: '', digests, seconds: null };
    },
  },
  slack: {
    headers: ['x-slack-signature'],
    read(headers) {
      const entries = [requiredHeader(headers, 'X-Slack-Signature')];
      const digests = digestsIn(entries, /^v0=([0-9a-f]{64})$/i, 'hex', 'X-Slack-Signature is not v0=<hex>');
      const time = requiredHeader(headers, 'X-Slack-Request-Timestamp');
      const seconds = secondsOf(time, 'X-Slack-Request-Timestamp is not a number of seconds');
      return { prefix: `v0:${time}:`, digests, seconds };
    },
  },
  paddle: {
    headers: ['paddle-signature'],
    read(headers) {
      const entries = requiredHeader(headers, 'Paddle-Signature').split(';');
      const digests = digestsIn(entries, /^h1=([0-9a-f]{64})$/i, 'hex', 'Paddle-Signature has no h1=<hex>');
      const time = entries.find((entry) => entry.startsWith('ts='))?.slice(3) ?? '';
      return { prefix: `${time}:`, digests, seconds: secondsOf(time, 'Paddle-Signature has no ts=<seconds>') };
    },
  },
  linear: {
    headers: ['linear-signature'],
    read(headers) {
      const entries = [requiredHeader(headers, 'Linear-Signature')];
      const digests = digestsIn(entries, /^([0-9a-f]{64})$/i, 'hex', 'Linear-Signature is not <hex>');
      return { prefix: '', digests, seconds: null };
    },
  },
};

function checkTime(seconds: number, nowMs: number): BadSignature | null {
  if (Math.abs(nowMs / 1000 - seconds) <= TIME_OFF_SECS_MAX) return null;
  const error = 'the time of the signature is more than 5 minutes from the clock of the service';
  return { kind: 'bad', reason: 'time', error };
}

/** Entries of another form are skipped: they belong to other versions of the scheme. */
function digestsIn(entries: readonly string[], form: RegExp, encoding: 'hex' | 'base64', lack: string): Buffer[] {
  const texts = entries.flatMap((entry) => form.exec(entry)?.[1] ?? []);
  if (texts.length === 0) throw new Fault('malformed', `the header ${lack}`);
  return texts.map((text) => Buffer.from(text, encoding));
}

function secondsOf(text: string, lack: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new Fault('malformed', `the header ${lack}`);
  return Number(text);
}
