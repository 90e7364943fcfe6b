import { type KeyObject, timingSafeEqual } from 'node:crypto';
import { Fault } from '@tidemark/kernel';
import type { SenderSettings } from '@tidemark/tables';
import { JsonNumber } from '@tidemark/wire';
import { computeDigest, type Scheme, SCHEMES, SIGNED_FORMATS, type SignedFormat } from '@tidemark/wire/vendors';
import { type Headers, nameIn, requiredHeader } from './headers.ts';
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
const DIGEST_FORMS = { hex: /^[0-9a-f]{64}$/, base64: /^[A-Za-z0-9+/]{43}=$/ } as const;

/** Checks all that can be checked without the body: the form of the headers, and the time of the signature. */
export function readSignature(format: SignedFormat, headers: Headers, nowMs: number): Signature | BadSignature {
  const scheme = SCHEMES[format];
  const read = (name: string): string => requiredHeader(headers, nameIn(headers, format, name));
  try {
    const value = read(scheme.header);
    const entries = scheme.separator ? value.split(scheme.separator).map((entry) => entry.trimStart()) : [value];
    const digests = readDigests(scheme, entries);
    const time = readTime(scheme, entries, read);
    const prefix = scheme.prefix?.(time ?? '', scheme.idHeader ? read(scheme.idHeader) : '') ?? '';
    return (time === null ? null : checkTime(Number(time), nowMs)) ?? { kind: 'signature', prefix, digests };
  } catch (thrown) {
    if (!(thrown instanceof Fault)) throw thrown;
    return { kind: 'bad', reason: 'header', error: `${thrown.message}; the table takes the format ${format}` };
  }
}

/** Null if one of the keys has signed these very bytes. Digests are compared in constant time. */
export function verify(signature: Signature, body: Uint8Array, keys: readonly KeyObject[]): BadSignature | null {
  for (const key of keys) {
    const right = computeDigest(key, signature.prefix, body);
    if (signature.digests.some((digest) => timingSafeEqual(digest, right))) return null;
  }
  const error = 'the signature does not match: the sender has another secret, or the body was modified in transit';
  return { kind: 'bad', reason: 'mismatch', error };
}

/** Checks the time of a format that has it in the body. This parses the body, so call it after `verify`. */
export function checkBodyTime(sender: SenderSettings, body: Uint8Array, nowMs: number): BadSignature | null {
  if (sender.format !== 'linear') return null;
  const bad = (error: string): BadSignature => ({ kind: 'bad', reason: 'time', error });
  const timestamp = objectOrNull(Buffer.from(body).toString())?.members.get('webhookTimestamp');
  if (!(timestamp instanceof JsonNumber))
    return bad('the body has no webhookTimestamp; the table takes the format linear');
  const sentMs = Number(timestamp.text);
  const offClock = checkTime(sentMs / 1000, nowMs);
  if (offClock === null || sentMs > nowMs) return offClock;
  const hours = sender.toleranceHours;
  if (hours === undefined) return bad(`${offClock.error}; to accept late retries, set sender.tolerance_hours to 8`);
  if (nowMs - sentMs <= hours * 3_600_000) return null;
  return bad(`the body's webhookTimestamp is older than the table's sender.tolerance_hours of ${hours}`);
}

/** The format whose signature header the request has; null if it has none. */
export function signedAs(headers: Headers): SignedFormat | null {
  const isUsed = (format: SignedFormat): boolean =>
    headers[nameIn(headers, format, SCHEMES[format].header).toLowerCase()] !== undefined;
  return SIGNED_FORMATS.find(isUsed) ?? null;
}

/** Entries of another form are skipped: they belong to other versions of the scheme. */
function readDigests({ header, label, encoding, separator }: Scheme, entries: readonly string[]): Buffer[] {
  const texts = entries
    .map((entry) => (encoding === 'hex' ? entry.toLowerCase() : entry))
    .filter((entry) => entry.startsWith(label))
    .map((entry) => entry.slice(label.length))
    .filter((text) => DIGEST_FORMS[encoding].test(text));
  if (texts.length === 0)
    throw new Fault('malformed', `the header ${header} ${separator ? 'has no' : 'is not'} ${label}<${encoding}>`);
  return texts.map((text) => Buffer.from(text, encoding));
}

/** Returns the seconds as they were signed, or null if the scheme has no time in a header. */
function readTime({ header, time }: Scheme, entries: readonly string[], read: (name: string) => string): string | null {
  if (time === undefined) return null;
  if ('header' in time) return requireSeconds(read(time.header), `${time.header} is not a number of seconds`);
  const entry = entries.find((candidate) => candidate.startsWith(time.label)) ?? '';
  return requireSeconds(entry.slice(time.label.length), `${header} has no ${time.label}<seconds>`);
}

function requireSeconds(text: string, lack: string): string {
  if (!/^\d{1,15}$/.test(text)) throw new Fault('malformed', `the header ${lack}`);
  return text;
}

function checkTime(seconds: number, nowMs: number): BadSignature | null {
  if (Math.abs(nowMs / 1000 - seconds) <= TIME_OFF_SECS_MAX) return null;
  const error = 'the time of the signature is more than 5 minutes from the clock of the service';
  return { kind: 'bad', reason: 'time', error };
}
