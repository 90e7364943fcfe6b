import { once } from 'node:events';
import { execFile } from 'node:child_process';
import { type AddressInfo, connect, createServer } from 'node:net';
import { loopCounters } from './event-loop.ts';

const { acceptedConnections, cpuMs, idleMs } = loopCounters;

test('OPS-4: Node reports each connection that a server accepts', async () => {
  await using server = createServer((socket) => socket.end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const before = acceptedConnections();
  await once(connect((server.address() as AddressInfo).port, '127.0.0.1').resume(), 'close');
  expect(acceptedConnections()).toBe(before + 1);
});

test('OPS-4: the counters of CPU time and idle time are in milliseconds, and only one grows at a time', async () => {
  const read = () => ({ cpu: cpuMs(), idle: idleMs(), wall: performance.now() });
  const start = read();
  while (cpuMs() < start.cpu + 20);
  const busy = read();
  expect(busy.idle).toBe(start.idle);
  expect(busy.wall - start.wall).toBeGreaterThan(10);

  // On a busy machine, the child can end before this process runs again. The loop has then never been idle.
  while (idleMs() === busy.idle) await once(execFile(process.execPath, ['--version']), 'close');
  const end = read();
  expect(end.idle).toBeGreaterThan(busy.idle);
  expect(end.idle - busy.idle).toBeLessThan(end.wall - busy.wall);
});
