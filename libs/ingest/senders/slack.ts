import { jsonSpan } from '@tidemark/wire';
import type { IngestResponse } from '../response.ts';
import { jsonProblem, objectOrNull } from './record-text.ts';

/** The response to the request with which Slack checks a new URL; null for any other body. */
export function respondToChallenge(body: Uint8Array): IngestResponse | null {
  const text = Buffer.from(body).toString();
  const members = text.includes('url_verification') ? objectOrNull(text)?.members : undefined;
  const challenge = members?.get('challenge');
  if (members?.get('type') !== 'url_verification' || typeof challenge !== 'string') return null;
  return { status: 200, headers: {}, body: JSON.stringify({ challenge }) };
}

/** Replaces the app's verification token by null, because older handlers accept it instead of a signature (SND-5). */
export function withoutSlackToken(body: Uint8Array): Uint8Array {
  // Latin-1 keeps every byte, also of a body that is not UTF-8.
  const text = Buffer.from(body).toString('latin1');
  if (jsonProblem(text) !== null) return Buffer.from(text.replace(/"token"\s*:\s*"[^"]*"?/g, '"token":null'), 'latin1');
  const span = jsonSpan(text, ['token']);
  return span === null ? body : Buffer.from(`${text.slice(0, span.start)}null${text.slice(span.end)}`, 'latin1');
}
