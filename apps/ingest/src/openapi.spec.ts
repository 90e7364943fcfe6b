import * as zlib from 'node:zlib';
import { fixedTables, openTable } from '@tidemark/ingest';
import { senderTable } from '@tidemark/ingest/testing';
import { Fault } from '@tidemark/kernel';
import { routesOf } from '@tidemark/service-kit';
import { OpenApiCheck } from '@tidemark/service-kit/testing';
import document from '../../../docs/protocol/ingest.openapi.json' with { type: 'json' };
import { startIngest } from './testing/ingest.ts';

const check = new OpenApiCheck(document);
let ingest: Awaited<ReturnType<typeof startIngest>>;

beforeAll(async () => {
  ingest = await startIngest(
    fixedTables({ '0': [openTable('events'), senderTable('ce', 'cloudevents'), senderTable('hook', 'stripe')] }),
  );
});
afterAll(() => ingest.close());

test('the published document is served', async () => {
  expect(await (await fetch(`${ingest.url}/v1/openapi.json`)).json()).toEqual(document);
});

test('the document has every route of the running service, and no other', () => {
  const running = routesOf(ingest.app).filter(({ method }) => method !== 'HEAD');
  expect(check.routes).toEqual(running.map(({ method, url }) => `${method} ${url.replace(/:(\w+)/g, '{$1}')}`).sort());
});

test('the document is sound', () => {
  expect(check.defects()).toEqual([]);
});

describe('what ingest answers', () => {
  const ask = (method: string, place: string, init?: RequestInit) => check.ask(ingest.url, method, place, init);
  const post = (body: string | Uint8Array<ArrayBuffer>, query = '', headers: Record<string, string> = {}) =>
    ask('POST', `/v1/ingest?table=events${query}`, {
      body,
      headers: { 'content-type': 'application/json', ...headers },
    });

  test('ING-1: events, and every refusal of them', async () => {
    expect(await post('{"event_id":"a"}')).toBe(200);
    expect(await post('{"event_id":"a"}')).toBe(200);
    expect(await post('[{"event_id":"a"},{"event_id":"b"},{},[]]')).toBe(200);
    expect(await post('{"event_id":"c"}\n{', '', { 'content-type': 'application/jsonl' })).toBe(200);
    expect(await post('[]')).toBe(200);
    expect(await post('{"event_id":"d"}', '&validate=1')).toBe(200);
    expect(await post('[{"event_id":"d"},{"event_id":[]}]', '&validate=1')).toBe(200);
    expect(await post(Uint8Array.from(zlib.gzipSync('{"event_id":"z"}')), '', { 'content-encoding': 'gzip' })).toBe(
      200,
    );
    expect(await post('{')).toBe(400);
    expect(await post('{}', '&validate=2')).toBe(400);
    expect(await post('{}', '', { 'x-tenant-id': 'acme' })).toBe(404);
    expect(await post(`{"s":"${'x'.repeat(2 * 1024 * 1024)}"}`)).toBe(413);
    expect(await post('{}', '', { 'content-type': 'text/plain' })).toBe(415);
    expect(await post('{}', '', { 'content-encoding': 'deflate' })).toBe(415);
    jest.spyOn(ingest.broker, 'publish').mockResolvedValueOnce({ kind: 'unknown', detail: 'x' });
    expect(await post('{"event_id":"e"}')).toBe(500);
    jest.spyOn(ingest.broker, 'publish').mockResolvedValueOnce({ kind: 'full', detail: 'x' });
    expect(await post('{"event_id":"f"}')).toBe(503);
  });

  test('SND-1: the requests of senders, and their refusals', async () => {
    const init = {
      body: '[{"source":"s","id":"a"},1]',
      headers: { 'content-type': 'application/cloudevents-batch+json' },
    };
    expect(await ask('POST', '/v1/in/0/ce', init)).toBe(200);
    expect(await ask('POST', '/v1/in/0/ce/v1/batch', init)).toBe(200);
    expect(await ask('POST', '/v1/in/0/ce/api/v1/events', init)).toBe(200);
    expect(await ask('POST', '/v1/in/0/ce', { ...init, body: '[' })).toBe(400);
    expect(await ask('OPTIONS', '/v1/in/0/ce', { headers: { 'webhook-request-origin': 'a.example' } })).toBe(200);
    expect(await ask('POST', '/v1/in/0/hook', init)).toBe(401);
    expect(await ask('POST', '/v1/in/0/events', init)).toBe(404);
    expect(await ask('POST', '/v1/in/0/ce', { body: '{}' })).toBe(415);
  });

  test('ING-9, OPS-1: tables, the document and the probes', async () => {
    for (const url of [
      '/v1/tables',
      '/v1/scale',
      '/v1/stats',
      '/v1/table-files',
      '/v1/queues/0',
      '/v1/caller',
      '/v1/openapi.json',
      '/v1/health',
      '/livez',
      '/readyz',
      '/metrics',
    ])
      expect(await ask('GET', url)).toBe(200);
    expect(await ask('GET', '/v1/tables', { headers: { 'x-tenant-id': 'acme' } })).toBe(404);
    expect(await ask('GET', '/v1/queues/acme')).toBe(404);
    jest.spyOn(ingest.service, 'listTables').mockImplementationOnce(() => {
      throw new Fault('internal', 'a defect');
    });
    expect(await ask('GET', '/v1/tables')).toBe(500);
  });

  test('every operation was asked, and answered well', () => {
    expect(check.unanswered()).toEqual([]);
  });
});
