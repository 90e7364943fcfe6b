import { createSecretKey } from 'node:crypto';
import { anOp } from '@tidemark/op-store/testing';
import { memberField } from '@tidemark/wire';
import { signedHeaders } from './batch.ts';
import { isPassedOver } from './non-events.ts';
import { type Payload, payloadOf } from './payload.ts';
import type { Vendor } from './vendor.ts';

const PLAIN: Payload = { field: memberField('body'), headers: { 'X-A': memberField('a') } };
const ENCODED = { 'Tidemark-Encoded-Headers': 'X-A' };
const OMITTED = { 'Tidemark-Omitted-Headers': 'X-A' };

test.each([
  ['"50% off, a/b"', { 'X-A': '50% off, a/b' }],
  ['""', { 'X-A': '' }],
  ['9007199254740993.10', { 'X-A': '9007199254740993.10' }],
  ['false', { 'X-A': 'false' }],
  ['"Café 5%"', { 'X-A': 'Caf%C3%A9%205%25', ...ENCODED }],
  ['"a\\r\\nX-B: b"', { 'X-A': 'a%0D%0AX-B%3A%20b', ...ENCODED }],
  ['"\\ud83d"', { 'X-A': '%EF%BF%BD', ...ENCODED }],
  [`"${'a'.repeat(1024)}"`, { 'X-A': 'a'.repeat(1024) }],
  [`"${'é'.repeat(171)}"`, OMITTED],
  ['null', OMITTED],
  ['{"b":[1]}', OMITTED],
  ['1,"a":2', OMITTED],
])('no header value stops its event: case %#', (value, headers) => {
  const op = anOp({ value: `{"body":{},"a":${value}}` });
  expect(payloadOf({ seq: 1n, op }, PLAIN)).toEqual({ kind: 'ready', body: Buffer.from('{}'), headers });
});

test('CON-3: an event that lacks a field is never passed over', () => {
  const op = anOp({ domain: 'event', targetKind: 'a b', field: 'body', opType: 'set', value: '{}' });
  for (const payload of [PLAIN, { ...PLAIN, vendor: { format: 'github' as const } }])
    for (const stream of ['0.a%20b', '0.a%20b~1of2'])
      expect(isPassedOver({ seq: 1n, op }, stream, payload)).toBe(false);
});

/** The headers of the request, or why there is none. */
function forward(vendor: Vendor, record: object): Record<string, string> | string {
  const op = anOp({ value: JSON.stringify({ id: 'theirs', body: {}, ...record }) });
  const content = payloadOf({ seq: 1n, op }, { ...PLAIN, headers: {}, vendor });
  if (content.kind === 'unfit') return content.problem;
  return signedHeaders('ours', content, [createSecretKey(Buffer.from('key'))], 0);
}

test("a vendor's request has the vendor's id and type, and only the vendor's signature", () => {
  expect(forward({ format: 'github' }, { event: 'push' })).toEqual({
    'X-GitHub-Delivery': 'theirs',
    'X-GitHub-Event': 'push',
    'X-Hub-Signature': expect.stringMatching(/^sha1=/),
    'X-Hub-Signature-256': expect.stringMatching(/^sha256=/),
    'webhook-id': 'ours',
  });
  expect(forward({ format: 'github' }, {})).toBe('the event 1 lacks the field event for the header X-GitHub-Event');
  expect(forward({ format: 'linear' }, { body: { type: 'Issue' } })).toMatchObject({ 'Linear-Event': 'Issue' });
  expect(forward({ format: 'standard-webhooks' }, {})).toMatchObject({ 'webhook-id': 'theirs', 'svix-id': 'theirs' });
});

test("Shopify's stored API version precedes the configured one, and its Events keep their spelling", () => {
  const order = { topic: 't', shop: 's' };
  const vendor: Vendor = { format: 'shopify', apiVersion: '2025-01' };
  expect(forward({ format: 'shopify' }, order)).toContain('the webhook needs "api_version"');
  expect(forward(vendor, order)).toMatchObject({ 'X-Shopify-API-Version': '2025-01' });
  expect(forward(vendor, { ...order, api_version: '2026-10' })).toMatchObject({ 'X-Shopify-API-Version': '2026-10' });
  const names = Object.keys(forward(vendor, { ...order, action: 'update' }));
  expect(names.filter((name) => !name.startsWith('Shopify-'))).toEqual(['webhook-id']);
});

test("a vendor's header has the bytes that ingest received, unless no request can have had them", () => {
  const received = Buffer.from('Café').toString('latin1');
  expect(forward({ format: 'github' }, { event: received })).toMatchObject({ 'X-GitHub-Event': received });
  expect(forward({ format: 'github' }, { event: 'a\n€' })).toMatchObject({ 'X-GitHub-Event': 'a%0A%E2%82%AC' });
});
