import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { ManualTime } from '@tidemark/kernel/testing';
import { listenPlainly } from '@tidemark/service-kit/plain';
import { Api } from './api.ts';
import { EXIT } from './terminal.ts';

test('OPS-6: a request without a timeout sends the token, and says what became of the work', async () => {
  const server = createServer(({ url, headers }, response) => {
    response.setHeader('connection', 'close');
    if (url === '/ok') response.end(JSON.stringify(headers.authorization));
    else if (url === '/busy') response.writeHead(503, { 'tidemark-outcome': 'partly' }).end('{"error":"throttled"}');
    else if (url === '/torn') response.write('{', () => response.destroy());
    else response.destroy();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const api = new Api('relay', `http://127.0.0.1:${(server.address() as AddressInfo).port}`, 'secret');
  const ask = (route: string) => api.request('DELETE', route, { timeoutMs: Infinity });
  try {
    expect(await ask('/ok')).toBe('Bearer secret');
    await expect(ask('/busy')).rejects.toThrow('503: throttled; it was done in part');
    for (const route of ['/torn', '/lost']) await expect(ask(route)).rejects.toThrow('it may have been done');
  } finally {
    await once(server.close(), 'close');
  }
});

/** A gateway that refuses its first requests, and an Api whose pauses take no real time. */
async function startGateway(status: number, refusals: number, headers = {}) {
  const time = new ManualTime();
  time.sleep = async (ms) => time.advance(ms);
  let requests = 0;
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async () =>
    ++requests <= refusals ? { status, headers, body: 'busy' } : { status: 200, body: '"done"' },
  );
  return { api: new Api('relay', server.url, undefined, time), time, [Symbol.asyncDispose]: () => server.close() };
}

test.each([
  ['GET', {}, {}, 2000],
  ['POST', { body: '{}' }, { 'retry-after': '7' }, 14_000],
  ['DELETE', { timeoutMs: Infinity }, {}, 2000],
])('a %s is repeated after a 429, and obeys Retry-After', async (method, request, headers, waitedMs) => {
  await using gateway = await startGateway(429, 2, headers);
  expect(await gateway.api.request(method, '/', request)).toBe('done');
  expect(gateway.time.monotonic()).toBe(waitedMs);
});

test.each([
  [429, 20_000],
  [502, 0],
  [503, 0],
])('a lasting %d fails a request after %d ms', async (status, waitedMs) => {
  await using gateway = await startGateway(status, Infinity);
  const problem = { message: `${status}: busy`, exitCode: EXIT.unavailable };
  await expect(gateway.api.request('GET', '/')).rejects.toMatchObject(problem);
  expect(gateway.time.monotonic()).toBe(waitedMs);
});
