import { once } from 'node:events';
import { request as httpRequest } from 'node:http';
import { gzipSync } from 'node:zlib';
import { fixedTables } from '@tidemark/ingest';
import { githubHeaders, senderTable } from '@tidemark/ingest/testing';
import { INGEST_BODY_BYTES_MAX } from '@tidemark/kernel';
import { until } from '@tidemark/kernel/testing';
import { startIngest } from '../testing/ingest.ts';

const BILLED = [senderTable('billed', 'json'), senderTable('signed', 'github')].map((table) => ({
  ...table,
  rejects: 'kept' as const,
}));
const TABLES = fixedTables({ '0': [senderTable('calls', 'json'), senderTable('product', 'segment'), ...BILLED] });
const TOO_LARGE = ' '.repeat(INGEST_BODY_BYTES_MAX + 1);

let ingest: Awaited<ReturnType<typeof startIngest>>;
beforeEach(async () => void (ingest = await startIngest(TABLES)));
afterEach(() => ingest.close());

async function post(path: string, body: string | Buffer<ArrayBuffer>, headers: object = {}): Promise<number> {
  const request = { method: 'POST', body, headers: { 'content-type': 'application/json', ...headers } };
  const response = await fetch(`${ingest.url}${path}`, request);
  await response.arrayBuffer();
  return response.status;
}

test.each([
  ['broken JSON', '[{"n":NaN}]', {}, 400, /^invalid json/],
  ['broken gzip', '[]', { 'content-encoding': 'gzip' }, 400, /not gzip/],
  ['another tenant in its header', '[]', { 'x-tenant-id': 'other' }, 400, /X-Tenant-ID/],
  ['too many bytes', TOO_LARGE, {}, 413, /exceeded 16777216 bytes$/],
  ['too many bytes in gzip', gzipSync(TOO_LARGE), { 'content-encoding': 'gzip' }, 413, /when decompressed/],
  ['another content type', '[]', { 'content-type': 'text/plain' }, 415, /text\/plain/],
  ['a malformed content type', '[]', { 'content-type': 'json' }, 415, /Media Type/],
  ['an unknown encoding', '[]', { 'content-encoding': 'deflate' }, 415, /deflate/],
])('a request with %s is logged with its table, and its repeat is not', async (_, body, headers, status, reason) => {
  expect(await post('/v1/in/0/calls', body, headers)).toBe(status);
  expect(await post('/v1/in/0/calls', body, headers)).toBe(status);
  expect(ingest.warnings).toEqual([{ tenant: '0', table: 'calls', status, reason: expect.stringMatching(reason) }]);
});

test('requests for tables that do not exist share one log line', async () => {
  for (const place of ['0/a', '0/b', 'nobody/calls'])
    expect(await post(`/v1/in/${place}`, '[]', { 'content-encoding': 'deflate' })).toBe(415);
  expect(ingest.warnings).toEqual([{ status: 415, reason: expect.stringContaining('deflate') }]);
});

test('SND-5: the log line for a broken envelope has no write key', async () => {
  expect(await post('/v1/in/0/product/v1/batch', '{"batch":[{}],"writeKey":the-token}')).toBe(400);
  expect(ingest.warnings).toMatchObject([{ table: 'product', status: 400 }]);
  expect(JSON.stringify(ingest.warnings)).not.toContain('the-token');
});

test('accepted requests, unknown tables and refusals of /v1/ingest are not logged', async () => {
  expect(await post('/v1/in/0/calls', '[{"event_id":"a"}]')).toBe(200);
  expect(await post('/v1/in/0/nothing', '[]')).toBe(404);
  expect(await post('/v1/ingest?table=calls', '[', { 'content-encoding': 'deflate' })).toBe(415);
  expect(await post('/v1/ingest?table=calls', '[')).toBe(400);
  expect(ingest.warnings).toEqual([]);
});

describe('SND-1: a table with totals', () => {
  const DEFLATE = { 'content-encoding': 'deflate' };

  test.each([
    ['broken gzip', '[]', { 'content-encoding': 'gzip' }, 400],
    ['too many bytes', TOO_LARGE, {}, 413],
    ['another content type', '[]', { 'content-type': 'text/plain' }, 415],
    ['an unknown encoding', '[]', DEFLATE, 415],
  ])('keeps a reject of each request with %s', async (_, body, headers, status) => {
    for (const count of [1n, 2n]) {
      expect([await post('/v1/in/0/billed', body, headers), await ingest.stored()]).toEqual([status, count]);
      await ingest.time.advance(1);
    }
  });

  test.each([
    ['too many bytes', TOO_LARGE, {}],
    ['an unknown encoding', '[]', DEFLATE],
  ])('responds to %s with a 503 if the reject cannot be kept, so that the sender retries', async (_, body, more) => {
    await ingest.broker.openQueue('0', 1n);
    const headers = { 'content-type': 'application/json', ...more };
    const response = await fetch(`${ingest.url}/v1/in/0/billed`, { method: 'POST', body, headers });
    expect([response.status, response.headers.has('retry-after'), await ingest.stored()]).toEqual([503, true, 0n]);
    expect(await response.json()).toEqual({ error: 'service unavailable' });
  });

  test.each([
    ['without a body', 'billed', '', DEFLATE],
    ['from the page of another site', 'billed', '[]', { ...DEFLATE, origin: 'https://other.example' }],
    ['whose signature is not proven', 'signed', '{}', { ...githubHeaders('a', '{}'), ...DEFLATE }],
  ])('keeps none of a request %s', async (_, table, body, headers) => {
    expect([await post(`/v1/in/0/${table}`, body, headers), await ingest.stored()]).toEqual([415, 0n]);
  });

  test('keeps none of a request whose connection breaks, because its sender retries', async () => {
    const keep = jest.spyOn(ingest.service, 'keepRefusal');
    const headers = { 'content-type': 'application/json', 'content-length': 100, expect: '100-continue' };
    const request = httpRequest(`${ingest.url}/v1/in/0/billed`, { method: 'POST', headers }).on('error', () => {});
    await once(request, 'continue');
    request.write('[', () => request.destroy());
    await until(() => ingest.warnings.length > 0);
    expect(keep).not.toHaveBeenCalled();
  });
});
