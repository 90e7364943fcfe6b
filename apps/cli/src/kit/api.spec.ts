import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Api } from './api.ts';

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
