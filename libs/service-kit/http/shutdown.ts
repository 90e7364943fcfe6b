import type { Server } from 'node:http';
import { Server as NetServer } from 'node:net';
import type { NestFastifyApplication } from '@nestjs/platform-fastify';
import { loadOf } from './http.ts';

export interface CloseOptions {
  /** How long idle connections stay open, so that a request that is on its way is answered instead of reset. */
  readonly keptMs?: number;
  /** Connections with a request that is still open by then are closed. Default: no limit. */
  readonly drainMs?: number;
  /** Called with the number of connections that were closed during a request. */
  readonly cut?: (connections: number) => void;
}

const SWEEP_MS = 50;

/** Stops listening, answers the open requests until the deadline, and resolves when every connection is closed. */
export async function closeHttp(
  http: NestFastifyApplication,
  { keptMs = 500, drainMs, cut = () => {} }: CloseOptions = {},
): Promise<void> {
  const { traffic, servers } = loadOf(http);
  const closed = servers.filter(({ listening }) => listening).map(stopListening);
  let sweep: NodeJS.Timeout | undefined;
  // Timers run before sockets are read: a busy process has not yet seen the requests that arrived meanwhile.
  const closeIdle = () => setImmediate(() => traffic.closeIdle());
  const kept = setTimeout(() => {
    closeIdle();
    sweep = setInterval(closeIdle, SWEEP_MS);
  }, keptMs);
  const deadline = drainMs === undefined ? undefined : setTimeout(() => cut(traffic.cut()), drainMs);
  await Promise.all(closed);
  for (const timer of [kept, sweep, deadline]) clearTimeout(timer);
  await http.close();
}

/** Keeps idle connections open: http.Server.close() would close them. */
function stopListening(server: Server): Promise<void> {
  return new Promise((resolve) => {
    server.once('close', resolve);
    NetServer.prototype.close.call(server);
  });
}
