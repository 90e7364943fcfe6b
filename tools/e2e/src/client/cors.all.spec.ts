import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { anOp } from '@tidemark/op-store/testing';
import { encodePush } from '@tidemark/wire';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';

jest.setTimeout(180_000);

const [APP, ADMIN, OTHER] = ['https://app.example.org', 'http://localhost:5173', 'https://other.example.org'];
const NAMES = ['relay', 'ingest', 'fold-worker'] as const;
const ROUTES = ['/streams/s/ops', '/v1/tables', '/v1/streams/s/changes/item'];

let folder: string;
const services: ServiceProcess[] = [];

beforeAll(() => buildServices());
beforeEach(() => void (folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-cors-'))));
afterEach(async () => {
  await Promise.all(services.splice(0).map((service) => service.destroy()));
  rmSync(folder, { recursive: true });
});

/** Starts the three services, and resolves to the URL of one route of each. */
async function start(settings: Record<string, string>): Promise<string[]> {
  const addresses = { RELAY_ADDR: '127.0.0.1:0', INGEST_ADDR: '127.0.0.1:0', FOLD_ADDR: '127.0.0.1:0' };
  const urls = [];
  for (const [nth, name] of NAMES.entries()) {
    const service = new ServiceProcess(name, { TIDEMARK_DATA: folder, ...addresses, ...settings });
    services.push(service);
    urls.push(`${(await service.listening()).url}${ROUTES[nth]}`);
  }
  return urls;
}

/** The status, and the origin that may read the response. */
async function asked(url: string, headers: Record<string, string>, method = 'GET') {
  const response = await fetch(url, { method, headers });
  await response.body?.cancel();
  return [response.status, response.headers.get('access-control-allow-origin')];
}

test('TIDEMARK_CORS_ORIGINS opens all three services to its origins, including event streams and errors', async () => {
  const preflight = { 'access-control-request-method': 'GET' };
  for (const url of await start({ TIDEMARK_CORS_ORIGINS: `${APP}, ${ADMIN}` })) {
    for (const origin of [APP, ADMIN]) {
      expect(await asked(url, { origin, ...preflight }, 'OPTIONS')).toEqual([204, origin]);
      expect(await asked(url, { origin })).toEqual([200, origin]);
      expect(await asked(url, { origin, accept: 'text/event-stream' })).toEqual([200, origin]);
      expect(await asked(`${url}/no/route`, { origin })).toEqual([404, origin]);
    }
    expect(await asked(url, { origin: OTHER, ...preflight }, 'OPTIONS')).toEqual([405, null]);
    expect(await asked(url, { origin: OTHER })).toEqual([200, null]);
  }
});

test('RELAY_CORS_ORIGINS replaces it for the relay alone', async () => {
  const urls = await start({ TIDEMARK_CORS_ORIGINS: APP, RELAY_CORS_ORIGINS: ADMIN });
  const allowed = (origin: string) => Promise.all(urls.map(async (url) => (await asked(url, { origin }))[1]));
  expect(await allowed(APP)).toEqual([null, APP, APP]);
  expect(await allowed(ADMIN)).toEqual([ADMIN, null, null]);
});

/** A part of an OpenAPI document. */
type Described = Readonly<Record<string, unknown>>;

/** The part itself and all objects in it. */
function partsOf(part: unknown): Described[] {
  if (typeof part !== 'object' || part === null) return [];
  return [part as Described, ...Object.values(part).flatMap(partsOf)];
}

const listed = (response: Response, header: string): string[] => response.headers.get(header)?.split(', ') ?? [];

const preflightOf = (url: URL, method: string): Promise<Response> =>
  fetch(url, { method: 'OPTIONS', headers: { origin: APP, 'access-control-request-method': method } });

test('a page may use every method and header that the OpenAPI document of a service names', async () => {
  for (const url of await start({ TIDEMARK_CORS_ORIGINS: APP })) {
    const answer = await fetch(new URL('/v1/openapi.json', url), { headers: { origin: APP } });
    const document = (await answer.json()) as { readonly paths: Readonly<Record<string, Described>> };
    const parts = partsOf(document);
    const sent = parts.filter((part) => part['in'] === 'header').map((part) => part['name']);
    const read = parts.flatMap((part) => Object.keys(part['headers'] ?? {}));
    expect([sent.length, read.length]).not.toContain(0);
    expect(listed(answer, 'access-control-expose-headers')).toEqual(expect.arrayContaining([...new Set(read)]));
    for (const [route, operations] of Object.entries(document.paths)) {
      for (const method of Object.keys(operations).filter((name) => name !== 'parameters')) {
        const preflight = await preflightOf(new URL(route.replaceAll(/\{\w+\}/g, '1'), url), method.toUpperCase());
        expect(listed(preflight, 'access-control-allow-methods')).toContain(method.toUpperCase());
        expect(listed(preflight, 'access-control-allow-headers')).toEqual(expect.arrayContaining(sent));
      }
    }
  }
});

test('a page may hold ops for a named reader', async () => {
  const archive = pathToFileURL(path.join(folder, 'archive')).href;
  const [ops = ''] = await start({ TIDEMARK_CORS_ORIGINS: APP, TIDEMARK_ARCHIVE: archive });
  const headers = { origin: APP, 'content-type': 'application/json' };
  const pushed = await fetch(ops, { method: 'POST', headers, body: encodePush([anOp()]) });
  expect(await pushed.json()).toEqual({ appended: 1 });
  const reader = new URL('/v1/streams/s/readers/export', ops);
  expect(listed(await preflightOf(reader, 'PUT'), 'access-control-allow-methods')).toContain('PUT');
  const held = await fetch(reader, { method: 'PUT', headers, body: '{"through":0,"lease_secs":60}' });
  expect([held.status, held.headers.get('access-control-allow-origin')]).toEqual([200, APP]);
  expect(await held.json()).toMatchObject({ kind: 'reader', name: 'export', through: 0 });
});
