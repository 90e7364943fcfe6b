import http from 'node:http';
import { text } from 'node:stream/consumers';
import { type HttpResponse, json, listenPlainly } from '@tidemark/service-kit/plain';
import { readSettings } from './config.ts';
import { BODY_BYTES_MAX, REQUESTS_MAX, serveConsole } from './server.ts';

const opened: { close(): Promise<void> }[] = [];
afterEach(() => Promise.all(opened.splice(0).map((one) => one.close())));

const PAGE = { 'tidemark-console': '1' };
const api = (path: string, service = 'relay') => `/api/${service}?path=${encodeURIComponent(path)}`;

/** A console before one server that stands for the services, and records its requests. */
async function start(
  env: NodeJS.ProcessEnv = {},
  answer: (request: http.IncomingMessage) => HttpResponse | Promise<HttpResponse> = () => json('{"name":null}'),
) {
  const seen: http.IncomingMessage[] = [];
  const bodies: string[] = [];
  const record = async (request: http.IncomingMessage, body: Buffer | null) => {
    seen.push(request);
    bodies.push(String(body));
    return answer(request);
  };
  const relay = await listenPlainly({ host: '127.0.0.1', port: 0 }, record, BODY_BYTES_MAX);
  const urls = { CONSOLE_RELAY_URL: relay.url, CONSOLE_INGEST_URL: relay.url, CONSOLE_FOLD_URL: relay.url };
  const settings = readSettings({ CONSOLE_ADDR: '127.0.0.1:0', ...urls, ...env });
  const server = await serveConsole(settings, new Map([['', { body: 'page' }]]), new AbortController().signal);
  opened.push(relay, server);
  const ask = async (path: string, headers: Record<string, string> = PAGE, method = 'GET', body = '') => {
    const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
      http.request(server.url, { path, headers, method, agent: false }, resolve).on('error', reject).end(body);
    });
    return { status: response.statusCode, headers: response.headers, body: await text(response) };
  };
  return { ask, seen, bodies, server };
}

test("a call reaches the service with its exact path and the caller's token, and without cookies", async () => {
  const { ask, seen } = await start({}, () =>
    json('{"next":9007199254740993}', { 'access-control-allow-origin': '*' }),
  );
  const answer = await ask(api('/streams/a%2F../ops?since=1'), { ...PAGE, authorization: 'Bearer t', cookie: 'a=b' });
  expect(answer.body).toBe('{"next":9007199254740993}');
  expect(answer.headers['access-control-allow-origin']).toBeUndefined();
  expect(seen.map(({ url, headers }) => [url, headers.authorization, headers.cookie])).toEqual([
    ['/streams/a%2F../ops?since=1', 'Bearer t', undefined],
  ]);
});

test('the warning of a list reaches the page', async () => {
  const { ask } = await start({}, () => json('{}', { 'tidemark-warning': 'no document has "x"' }));
  const { headers } = await ask(api('/v1/streams/a/documents/b?where=%7B%7D', 'fold-worker'));
  expect(headers['tidemark-warning']).toBe('no document has "x"');
});

test('an event reaches ingest as it was typed and with its tenant, unless it is too large or from another site', async () => {
  const { ask, seen, bodies } = await start();
  const [place, event] = [api('/v1/ingest?table=rides', 'ingest'), '{"n": 9007199254740993, "é": 1.10}'];
  expect((await ask(`${place}&tenant=acme`, PAGE, 'POST', event)).status).toBe(200);
  expect((await ask(`${place}&tenant=a%0Ab`, PAGE, 'POST', event)).status).toBe(400);
  expect((await ask(place, { ...PAGE, 'sec-fetch-site': 'cross-site' }, 'POST', event)).status).toBe(403);
  const large = await ask(place, PAGE, 'POST', event.padEnd(BODY_BYTES_MAX));
  expect([large.status, large.headers['tidemark-outcome']]).toEqual([413, 'not-done']);
  expect(seen.map(({ headers }) => [headers['x-tenant-id'], headers['content-type']])).toEqual([
    ['acme', 'application/json'],
  ]);
  expect(bodies).toEqual([event]);
});

test('SEC-1: other sites, and routes that the page does not use, do not reach the service', async () => {
  const { ask, seen } = await start();
  const replay = api('/v1/dead-letters/0/1/replay');
  for (const headers of [{}, { ...PAGE, 'sec-fetch-site': 'same-site' }, { ...PAGE, host: 'other.test' }])
    expect((await ask(replay, headers, 'POST')).status).toBe(403);
  expect((await ask(replay, { 'access-control-request-headers': 'tidemark-console' }, 'OPTIONS')).status).toBe(403);
  expect((await ask(api('/v1/streams/a'), PAGE, 'DELETE')).status).toBe(404);
  for (const path of ['/streams/a/ops', '/v1/streams/a/ops?head=0', '/v1/streams/a/consumers/b/claim'])
    expect((await ask(api(path), PAGE, 'POST')).status).toBe(404);
  expect((await ask(api('/v1/streams/a/consumers/b'), PAGE, 'DELETE')).status).toBe(404);
  for (const path of ['/metrics', '/v1/stats\n', '/v1/stats?a b', '']) expect((await ask(api(path))).status).toBe(404);
  expect(seen).toHaveLength(0);
});

test.each([
  [{}, 'localhost:1', 200],
  [{}, '[::1]:1', 200],
  [{}, '127.0.0.1.other.test', 403],
  [{}, '192.0.2.1', 403],
  [{ TIDEMARK_AUTH: 'none' }, '192.0.2.1', 200],
  [{ TIDEMARK_AUTH: 'none', CONSOLE_HOSTS: 'a.test, Ops.test' }, 'ops.test:80', 200],
  [{ TIDEMARK_AUTH: 'none', CONSOLE_HOSTS: 'ops.test' }, 'other.test', 403],
  [{ TIDEMARK_AUTH: 'jwt' }, 'ops.test', 200],
])('SEC-1: with %j the Host %s is a %d', async (env, host, status) => {
  expect((await (await start(env)).ask('/', { host })).status).toBe(status);
});

test('SEC-1: a console that relies on tokens does not open a service that checks none', async () => {
  const { ask, seen } = await start({ TIDEMARK_AUTH: 'tokens' });
  const refusal = await ask(api('/v1/queues'));
  expect(refusal).toMatchObject({ status: 500, body: expect.stringContaining('relay does not check tokens') });
  expect(seen.map(({ url }) => url)).toEqual(['/v1/caller']);
});

test('a drop whose answer is lost may have been done, and is not sent again', async () => {
  const { ask, seen } = await start({}, ({ socket }) => (socket.destroy(), json('')));
  const { status, headers } = await ask(api('/v1/dead-letters/0/1'), PAGE, 'DELETE');
  expect([status, headers['tidemark-outcome'], seen.length]).toEqual([502, 'unknown', 1]);
});

test.each([
  ['totals/usage?by=customer', 200, 422, 'choose whole months or a shorter range'],
  ['totals/usage?by=customer', 503, 504, 'fold-worker has not responded within 15 s'],
  ['documents/order/o-1', 200, 503, 'fold-worker is running'],
])('a slow service is told from a silent one: %s, with /livez %i, gets %i', async (route, live, status, message) => {
  const timeout = new AbortController();
  const response = Promise.withResolvers<HttpResponse>();
  const { ask } = await start({}, ({ url }) => {
    if (url === '/livez') return { status: live, body: '' };
    timeout.abort();
    return response.promise;
  });
  jest.spyOn(AbortSignal, 'timeout').mockReturnValueOnce(timeout.signal);
  const refusal = await ask(api(`/v1/streams/0.calls/${route}`, 'fold-worker'));
  response.resolve(json('{}'));
  expect(refusal).toMatchObject({ status, body: expect.stringContaining(message) });
});

test("warnings are searched with the caller's token, and a refusal is a warning too", async () => {
  const { ask, seen } = await start({}, () => ({ status: 401, body: '{"error":"no such token"}' }));
  const path = api('/warnings?stream=0.calls&total=usage&by=customer', 'console');
  const { warnings } = JSON.parse((await ask(path, { ...PAGE, authorization: 'Bearer t' })).body);
  expect(warnings).toEqual([{ message: expect.stringMatching(/^not fully checked.*no such token$/), advice: [] }]);
  expect(seen.map(({ url, headers }) => [url, headers.authorization])).toEqual([
    ['/v1/streams/0.calls/totals/usage?by=customer&limit=1', 'Bearer t'],
  ]);
  expect((await ask(path, {})).status).toBe(403);
  expect((await ask(api('/warnings?stream=notes&outside=1', 'console'))).status).toBe(404);
});

test('a token that may only query gets no warning for a log that was once restored', async () => {
  const { ask } = await start({}, ({ url }) =>
    url!.includes('/totals/')
      ? json('{"rows":[],"more":false,"undated":0,"folded_through":1799000000000001}')
      : { status: 403, body: '{"error":"forbidden"}' },
  );
  const { body } = await ask(api('/warnings?stream=0.calls&total=usage', 'console'));
  expect(JSON.parse(body)).toEqual({ warnings: [] });
});

test("Explore warns of stored events that are not folded yet, beside the result's own warnings", async () => {
  const { ask } = await start({}, ({ url }) => {
    if (url!.includes('min_seq=head')) return { status: 504, body: '{"error":"not folded yet"}' };
    if (url!.includes('/totals/')) return json('{"rows":[],"warnings":[{"message":"1 event has no price"}]}');
    return { status: 403, body: '{"error":"forbidden"}' };
  });
  const { body } = await ask(api('/warnings?stream=0.calls&total=usage&outside=1', 'console'));
  expect(JSON.parse(body).warnings.slice(0, 2)).toMatchObject([
    { message: '0.calls has stored events that are not counted yet' },
    { message: '1 event has no price' },
  ]);
});

test.each([
  [503, [{ message: expect.stringMatching(/^not fully checked.*no queue to show$/), advice: [] }]],
  [404, []],
])('an ingest that responds with %i is named only if it may hide a queue', async (status, warnings) => {
  const { ask } = await start({}, ({ url }) => {
    if (url!.startsWith('/v1/queues/')) return { status, body: '{"error":"no queue to show"}' };
    return json(
      '{"dead_letters":[],"next":null,"has_rejects":false,"former_dead_letters":0,"queue_losses":[],"restores":[]}',
    );
  });
  const { body } = await ask(api('/warnings?stream=0.calls&outside=1', 'console'));
  expect(JSON.parse(body)).toEqual({ warnings });
});

test('requests above the limit are refused at once, and open ones are answered before the console closes', async () => {
  const [full, slow] = [Promise.withResolvers<void>(), Promise.withResolvers<HttpResponse>()];
  let count = 0;
  const { ask, server } = await start({}, () => {
    if (++count === REQUESTS_MAX) full.resolve();
    return slow.promise;
  });
  const open = Array.from({ length: REQUESTS_MAX }, () => ask(api('/v1/stats')));
  await full.promise;
  expect([(await ask(api('/v1/stats'))).status, (await ask('/livez')).status]).toEqual([503, 200]);
  const closed = server.close();
  slow.resolve(json('{}'));
  expect(new Set((await Promise.all(open)).map(({ body }) => body))).toEqual(new Set(['{}']));
  await closed;
});

test('other paths lead to the prefix', async () => {
  const { ask } = await start({ CONSOLE_PATH: '/ops/tidemark' });
  expect((await ask('/ops/tidemark')).headers.location).toBe('/ops/tidemark/');
  expect((await ask('/ops/tidemark/')).body).toBe('page');
});

test('the services are expected where their own settings put them', () => {
  expect(readSettings({ FOLD_ADDR: '0.0.0.0:9', TIDEMARK_DATA: 'x' }).CONSOLE_FOLD_URL).toBe('http://127.0.0.1:9');
});

test.each([
  ['CONSOLE_ADDR', '0.0.0.0:1', 'is not a loopback address'],
  ['CONSOLE_HOSTS', 'ops.test', 'has no effect'],
  ['CONSOLE_RELAY_URL', 'http://me:token@relay', 'without credentials'],
  ['CONSOLE_PATH', '//a', 'must be a path'],
  ['CONSOLE_PAHT', '/', 'did you mean CONSOLE_PATH'],
])('%s=%s is refused', (name, value, why) => {
  expect(() => readSettings({ [name]: value })).toThrow(new RegExp(`^${name}: .*${why}`));
});
