import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage, Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { BodyBuffer } from './body-buffer.ts';
import type { HttpResponse } from './response.ts';
import { clientErrorHandler, HTTP_BOUNDS, httpServer, Traffic } from './http-server.ts';
import type { Address } from '../settings/settings.ts';

/** Serves an address without the application. */
export interface PlainListener {
  readonly url: string;
  /**
   * Gives the listening socket to another server, so that no connection is refused or reset. Those already accepted are
   * still answered here.
   */
  handOver(next: Server): Promise<void>;
  /** Frees the address, and closes the connections at once. Do not call it after a hand-over. */
  close(): Promise<void>;
}

const NOT_DONE = { 'tidemark-outcome': 'not-done' };

/**
 * Answers every request with `answer`, after its body has been read; a rejection is a 500. A body above `bodyBytesMax`
 * is dropped, and given as null. Malformed requests get the same answers as from the application.
 */
export async function listenPlainly(
  { host, port }: Address,
  answer: (request: IncomingMessage, body: Buffer | null) => Promise<HttpResponse>,
  bodyBytesMax = 0,
): Promise<PlainListener> {
  const traffic = new Traffic();
  const server = httpServer(
    (request, response) => {
      const received = new BodyBuffer(bodyBytesMax);
      let bytes = 0;
      request.on('data', (chunk: Buffer) => {
        bytes += chunk.length;
        if (bytes <= bodyBytesMax) received.add(chunk);
      });
      request.once('end', () => {
        answer(request, bytes > bodyBytesMax ? null : received.take()).then(
          ({ status, body, contentType = 'application/json', headers }) => {
            const type = body === '' ? {} : { 'content-type': contentType };
            response.writeHead(status, { 'x-request-id': randomUUID(), ...type, ...headers }).end(body);
          },
          () => response.writeHead(500, NOT_DONE).end(),
        );
      });
    },
    HTTP_BOUNDS,
    traffic,
  ).on('clientError', clientErrorHandler(traffic));
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen(port, host, resolve);
  });
  const handOver = async (next: Server) => void (await once(next.listen(server), 'listening'));
  return { url: urlOf(server), handOver, close: () => closed(server) };
}

/** Where the server really listens: `http://0.0.0.0:8787` for all addresses of the machine. */
export function urlOf(server: Server): string {
  const { address, family, port } = server.address() as AddressInfo;
  return `http://${family === 'IPv6' ? `[${address}]` : address}:${port}`;
}

function closed(server: Server): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve());
    server.closeAllConnections();
  });
}
