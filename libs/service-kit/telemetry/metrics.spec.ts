import { listenForMetrics, Metrics } from './metrics.ts';
import type { PlainListener } from '../http/plain-listener.ts';
import { SpecClient } from '../testing/server.ts';

const exposition = async () => ({ status: 200, body: 'up 1\n', contentType: 'text/plain; version=0.0.4' });

let listener: PlainListener;

beforeEach(async () => {
  listener = await listenForMetrics({ host: '127.0.0.1', port: 0 }, exposition);
});
afterEach(() => listener.close());

test('the metrics of the process do not sample its utilization, which would wake an idle service', async () => {
  const intervals = jest.spyOn(globalThis, 'setInterval');
  const text = await new Metrics('spec').registry.metrics();
  expect(intervals.mock.calls.filter(([, ms = 0]) => ms < 86_400_000)).toEqual([]);
  intervals.mockRestore();
  expect(text).toContain('nodejs_eventloop_lag_p99_seconds{service="spec",tidemark_service="spec"}');
  expect(text).not.toContain('utilization');
});

test('SEC-1: the separate address for metrics serves nothing else', async () => {
  const answer = await fetch(`${listener.url}/metrics`);
  expect([answer.status, await answer.text()]).toEqual([200, 'up 1\n']);
  expect(answer.headers.get('content-type')).toBe('text/plain; version=0.0.4');
  const elsewhere = await fetch(`${listener.url}/livez`);
  expect([elsewhere.status, elsewhere.headers.get('tidemark-outcome')]).toEqual([404, 'not-done']);
  expect((await fetch(`${listener.url}/metrics`, { method: 'POST' })).status).toBe(404);
  await listener.close();
  await expect(fetch(`${listener.url}/metrics`)).rejects.toThrow();
});

test('OPS-6: a failure to read the metrics is a 500, and the next request works again', async () => {
  const failing = jest.fn(exposition).mockRejectedValueOnce(new Error('no figures'));
  const other = await listenForMetrics({ host: '127.0.0.1', port: 0 }, failing);
  const failed = await fetch(`${other.url}/metrics`);
  expect([failed.status, failed.headers.get('tidemark-outcome'), await failed.text()]).toEqual([500, 'not-done', '']);
  expect((await fetch(`${other.url}/metrics`)).status).toBe(200);
  await other.close();
});

test.each([
  ['no HTTP', 'hello\r\n\r\n', 400],
  ['two lengths', 'GET /metrics HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\n', 400],
  ['a tunnel', 'CONNECT x:1 HTTP/1.1\r\nHost: x\r\n\r\n', 400],
  ['a head that is too large', `GET /metrics HTTP/1.1\r\nHost: x\r\nX: ${'x'.repeat(20_000)}\r\n\r\n`, 431],
])('OPS-6: on its address %s is refused as not done', async (_what, text, status) => {
  const client = new SpecClient(Number(new URL(listener.url).port));
  client.write(text);
  const answer = await client.all();
  expect(answer).toMatch(new RegExp(`^HTTP/1\\.1 ${status} `));
  expect(answer).toMatch(/^tidemark-outcome: not-done\r$/im);
});

test('an address in use is an error that names it', async () => {
  const port = Number(new URL(listener.url).port);
  await expect(listenForMetrics({ host: '127.0.0.1', port }, exposition)).rejects.toMatchObject({ code: 'EADDRINUSE' });
});
