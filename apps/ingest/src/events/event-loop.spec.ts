import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { acceptedConnections } from './event-loop.ts';

test('OPS-4: Node reports each connection that a server accepts', async () => {
  await using server = createServer((socket) => socket.end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const before = acceptedConnections();
  await once(connect((server.address() as AddressInfo).port, '127.0.0.1').resume(), 'close');
  expect(acceptedConnections()).toBe(before + 1);
});
