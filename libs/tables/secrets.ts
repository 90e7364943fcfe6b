import { type KeyObject, createSecretKey } from 'node:crypto';
import { asFault, secretLines } from '@tidemark/kernel';
import { SECRET_NAME } from './sender-members.ts';
import type { SenderFormat } from './sender-rules.ts';

/**
 * The name under which a secret is listed among the files of a tenant. No file of its own folder can have that name.
 */
export const secretEntry = (secret: string): string => `/secrets/${secret}`;

export const isSecretEntry = (name: string): boolean => name.startsWith(secretEntry(''));

/** The secret that the text of a table's file names; null if it names none, or is invalid. */
export function secretNamedIn(text: string): string | null {
  if (!text.includes('sender')) return null;
  try {
    const secret = (JSON.parse(text.trim()) as { sender?: { secret?: unknown } } | null)?.sender?.secret;
    return typeof secret === 'string' && SECRET_NAME.test(secret) ? secret : null;
  } catch {
    return null;
  }
}

type Keys =
  | { readonly kind: 'keys'; readonly keys: readonly KeyObject[] }
  | { readonly kind: 'unreadable'; readonly problem: string };

/** A shorter key works, but gets a warning. */
export const KEY_BYTES_MIN = 16;

export const hasShortKey = (keys: readonly KeyObject[]): boolean =>
  keys.some((key) => (key.symmetricKeySize ?? 0) < KEY_BYTES_MIN);

/** The keys in a file with one secret or comment on each line. A problem never quotes the file. */
export function keysIn(text: string, format: SenderFormat): Keys {
  let lines: string[];
  try {
    lines = secretLines(text);
  } catch (thrown) {
    return { kind: 'unreadable', problem: asFault(thrown).message };
  }
  const keys: KeyObject[] = [];
  for (const [at, secret] of lines.entries()) {
    if (secret === '') continue;
    const key = format === 'standard-webhooks' ? decodedKey(secret) : Buffer.from(secret);
    if (key === null) return { kind: 'unreadable', problem: `is not whsec_ and base64 in line ${at + 1}` };
    keys.push(createSecretKey(key));
  }
  return keys.length === 0 ? { kind: 'unreadable', problem: 'is empty' } : { kind: 'keys', keys };
}

function decodedKey(secret: string): Buffer | null {
  const encoded = secret.replace(/^whsec_/, '');
  return /^[A-Za-z0-9+/]{2,}={0,2}$/.test(encoded) ? Buffer.from(encoded, 'base64') : null;
}
