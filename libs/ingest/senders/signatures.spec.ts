import { createHmac, createSecretKey } from 'node:crypto';
import { SIGNED_FORMATS, type SignedFormat, signRequest } from '@tidemark/wire/vendors';
import { headersOf } from '../testing/world.ts';
import { readSignature, verify } from './signatures.ts';

const NOW = 1_800_000_000;
const BODY = Buffer.from('{ "é": 1.0 }');
const KEYS = ['old', 'new'].map((secret) => createSecretKey(Buffer.from(secret)));

const mac = (secret: string, prefix: string, encoding: 'hex' | 'base64'): string =>
  createHmac('sha256', secret).update(prefix).update(BODY).digest(encoding);

type Given = Record<string, string | string[]>;

const stripe = (secret: string, time = NOW): string => `t=${time},v1=${mac(secret, `${time}.`, 'hex')}`;
const standard = (secret: string, time = NOW, name = 'webhook'): Given => ({
  [`${name}-id`]: 'm',
  [`${name}-timestamp`]: String(time),
  [`${name}-signature`]: `v1a,other v1,${mac('gone', '', 'base64')} v1,${mac(secret, `m.${time}.`, 'base64')}`,
});

function verdict(format: SignedFormat, headers: Given, body = BODY): string {
  const signature = readSignature(format, headersOf(headers), NOW * 1000);
  return (signature.kind === 'bad' ? signature : verify(signature, body, KEYS))?.reason ?? 'valid';
}

test.each<[string, SignedFormat, Given]>([
  ['valid', 'stripe', { 'stripe-signature': stripe('old') }],
  ['valid', 'stripe', { 'stripe-signature': `v1=${mac('gone', '', 'hex')},v0=1,${stripe('new')}` }],
  ['valid', 'stripe', { 'stripe-signature': stripe('new', NOW - 300) }],
  ['valid', 'stripe', { 'stripe-signature': stripe('new', NOW + 300) }],
  ['time', 'stripe', { 'stripe-signature': stripe('new', NOW - 301) }],
  ['time', 'stripe', { 'stripe-signature': stripe('new', NOW + 301) }],
  ['mismatch', 'stripe', { 'stripe-signature': stripe('gone') }],
  ['mismatch', 'stripe', { 'stripe-signature': stripe('new', NOW - 900).replace(/^t=\d+/, `t=${NOW}`) }],
  ['header', 'stripe', { 'stripe-signature': stripe('new').replace('v1', 'v0') }],
  ['header', 'stripe', { 'stripe-signature': stripe('new').slice(0, -2) }],
  ['header', 'stripe', { 'stripe-signature': stripe('new').replace(/^t=\d+/, 't=NaN') }],
  ['header', 'stripe', { 'stripe-signature': [stripe('new'), stripe('new')] }],
  ['header', 'stripe', standard('new')],
  ['valid', 'standard-webhooks', standard('new')],
  ['valid', 'standard-webhooks', standard('old', NOW, 'svix')],
  ['time', 'standard-webhooks', standard('new', NOW - 301)],
  ['mismatch', 'standard-webhooks', { ...standard('new'), 'webhook-id': 'other' }],
  ['header', 'standard-webhooks', { ...standard('new'), 'webhook-id': '' }],
  ['header', 'standard-webhooks', { ...standard('new'), 'webhook-signature': 'v1,' }],
  ['valid', 'github', { 'x-hub-signature-256': `sha256=${mac('new', '', 'hex')}` }],
  ['mismatch', 'github', { 'x-hub-signature-256': `sha256=${mac('', '', 'hex')}` }],
  ['header', 'github', { 'x-hub-signature-256': 'sha256=' }],
  ['header', 'github', {}],
])('SND-4: %s: %s with %j', (expected, format, headers) => {
  expect(verdict(format, headers)).toBe(expected);
  if (expected === 'valid') expect(verdict(format, headers, Buffer.from('{"é":1.0}'))).toBe('mismatch');
});

test.each(SIGNED_FORMATS)(
  'what the relay signs as %s is valid, and a second key signs if libraries try it',
  (format) => {
    const request = { id: 'm', body: BODY, nowMs: NOW * 1000 };
    const unknown = createSecretKey(Buffer.from('gone'));
    const verdictWith = (keys: typeof KEYS): string =>
      verdict(format, Object.fromEntries(new Headers(signRequest(format, request, keys))));
    expect(verdictWith([...KEYS, unknown])).toBe('valid');
    expect(verdictWith([unknown, ...KEYS])).toBe(
      ['stripe', 'standard-webhooks'].includes(format) ? 'valid' : 'mismatch',
    );
  },
);
