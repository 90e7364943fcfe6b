import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { freePorts } from './launcher.ts';

async function bind(port: number) {
  await using server = createServer().listen(port, '127.0.0.1');
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

test('free ports can be bound, but no listener on port 0 gets them', async () => {
  const ports = await freePorts(50);
  for (let nth = 0; nth < 1000; nth++) expect(ports).not.toContain(await bind(0));
  for (const port of ports) expect(await bind(port)).toBe(port);
});
