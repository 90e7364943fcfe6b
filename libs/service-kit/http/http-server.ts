import { randomUUID } from 'node:crypto';
import { createServer, type IncomingMessage, type RequestListener, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '@tidemark/kernel';
import { systemClock } from '../process/system.ts';

/** Limits of one process (OPS-4). Beyond them requests get a 503 with Retry-After. */
export interface HttpBounds {
  /**
   * Total size of the request bodies in progress, and separately of the answers that clients have not read yet. At
   * least the size of the largest allowed body.
   */
  readonly bodiesBytesMax: number;
  /**
   * Connections, and requests on all of them. Up to 10 % more connections are answered 503; beyond that they are not
   * accepted.
   */
  readonly connectionsMax: number;
  /** Pipelined requests on one connection. */
  readonly pipelinedMax: number;
  /** Time limits for the head of a request and for the whole request. Beyond them it gets a 408. */
  readonly headMsMax: number;
  readonly requestMsMax: number;
  /** Minimum rate of a request body after the grace period, on average. Slower bodies get a 408. 0 means no minimum. */
  readonly bodyBytesPerSecMin: number;
  readonly bodyGraceMs: number;
  /** A body that was faster than required may pause for the time that it has saved, but not longer than this. */
  readonly bodyStallMsMax: number;
  /** A client that reads nothing of its answer for this long is disconnected. */
  readonly stalledMsMax: number;
  /** The time limit for a stalled large response while unread responses take most of their memory. */
  readonly crowdedStalledMsMax: number;
  /** How long the rest of a refused body is read and dropped before the connection closes. */
  readonly lingerMsMax: number;
}

export const HTTP_BOUNDS: HttpBounds = {
  bodiesBytesMax: 256 * 1024 * 1024,
  connectionsMax: 10_000,
  pipelinedMax: 64,
  headMsMax: 20_000,
  requestMsMax: 120_000,
  bodyBytesPerSecMin: 1024,
  bodyGraceMs: 10_000,
  bodyStallMsMax: 30_000,
  stalledMsMax: 120_000,
  crowdedStalledMsMax: 2000,
  lingerMsMax: 5000,
};

/**
 * This is longer than the idle timeout of load balancers (60 to 600 s), so that they close a connection, and never send
 * a request on one that closes here. When connections run out, those are closed that have been idle for longer than the
 * usual 60 s.
 */
const IDLE_MS_MAX = 620_000;
export const IDLE_MS_MIN = 72_000;

/**
 * Interval of TCP keep-alive probes. They keep idle connections known to routers and firewalls in between, which forget
 * them after 240 s or more.
 */
const PROBE_MS = 60_000;

export const RETRY_AFTER_MS = 1000;

/**
 * Node's server with our limits. Requests that Node would answer itself go to the handler, so that their answers are
 * like all others (OPS-6).
 */
export function httpServer(handler: RequestListener, bounds: HttpBounds, traffic: Traffic): Server {
  const server = createServer(
    {
      requestTimeout: bounds.requestMsMax,
      headersTimeout: Math.min(bounds.headMsMax, bounds.requestMsMax),
      connectionsCheckingInterval: Math.min(1000, bounds.headMsMax, bounds.requestMsMax),
      keepAliveTimeout: IDLE_MS_MAX,
      keepAlive: true,
      keepAliveInitialDelay: PROBE_MS,
      requireHostHeader: false,
    },
    handler,
  );
  server.maxConnections = Math.ceil(bounds.connectionsMax * 1.1);
  traffic.watch(server);
  server.on('checkContinue', (request, response) => server.emit('request', request, response));
  server.on('checkExpectation', (request, response) => server.emit('request', request, response));
  server.on('connect', (_request, socket: Socket) => refuse(socket, '400 Bad Request', 'CONNECT is not supported'));
  return server;
}

/**
 * Handles input that Node's parser refuses, for which there is no request. If an earlier request on the connection is
 * still unanswered, the client would take a refusal for its answer: then that request is answered first, and the
 * connection closes without a refusal.
 */
export function clientErrorHandler(traffic: Traffic): (error: NodeJS.ErrnoException, socket: Socket) => void {
  return (error, socket) => {
    if (error.code === 'ECONNRESET' || !socket.writable) return void socket.destroy();
    if (traffic.whenAnswered(socket, () => socket.destroySoon())) return;
    const [status, reason] = REASONS[error.code ?? ''] ?? ['400 Bad Request', 'not a complete HTTP request'];
    refuse(socket, status, reason);
  };
}

const REASONS: Readonly<Record<string, readonly [status: string, reason: string]>> = {
  HPE_HEADER_OVERFLOW: ['431 Request Header Fields Too Large', 'the request head is too large'],
  HPE_CHUNK_EXTENSIONS_OVERFLOW: ['413 Content Too Large', 'the chunk extensions of the body are too large'],
  ERR_HTTP_REQUEST_TIMEOUT: ['408 Request Timeout', 'the request did not arrive in time'],
};

function refuse(socket: Socket, status: string, reason: string): void {
  const body = JSON.stringify({ error: reason });
  const head = [
    `HTTP/1.1 ${status}`,
    'Connection: close',
    'Content-Type: application/json',
    `Content-Length: ${Buffer.byteLength(body)}`,
    'Tidemark-Outcome: not-done',
    'X-Content-Type-Options: nosniff',
    `X-Request-Id: ${randomUUID()}`,
  ];
  socket.end(`${head.join('\r\n')}\r\n\r\n${body}`);
}

/** A request, from its head to the end of its answer or connection. */
interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** Called when it ends. */
  readonly ends: (() => void)[];
}

interface Connection {
  readonly open: Set<Exchange>;
  /** When its last request ended or, before the first one, when it was opened. Only valid while no request is open. */
  idleSinceMs: number;
}

/**
 * The open connections and requests. Node's own list of idle connections lacks those that have never sent a request.
 */
export class Traffic {
  readonly #connections = new Map<Socket, Connection>();
  readonly #clock: Pick<Clock, 'monotonic'>;
  #requests = 0;

  constructor(clock: Pick<Clock, 'monotonic'> = systemClock) {
    this.#clock = clock;
  }

  watch(server: Server): void {
    server.on('connection', (socket: Socket) => this.#connected(socket));
    server.prependListener('request', (request, response) => this.#onRequest(request, response));
  }

  get connections(): number {
    return this.#connections.size;
  }

  get requests(): number {
    return this.#requests;
  }

  /** Open requests of one connection: more than one when it pipelines. */
  requestsOf(socket: Socket): number {
    return this.#connections.get(socket)?.open.size ?? 0;
  }

  /**
   * Calls `then` after the last pending answer of the connection: those to complete requests, and those that have
   * begun. Returns false, and does not call it, when there is none.
   */
  whenAnswered(socket: Socket, then: () => void): boolean {
    const open = [...(this.#connections.get(socket)?.open ?? [])];
    const last = open.findLast(({ request, response }) => request.complete || response.headersSent);
    last?.ends.push(then);
    return last !== undefined;
  }

  /** Calls `end` once, when the answer has been sent or can no longer be sent. */
  whenEnded(request: IncomingMessage, response: ServerResponse, end: () => void): void {
    const exchange = this.#openExchange(request);
    if (exchange !== undefined) exchange.ends.push(end);
    else if (response.closed) end();
    else response.once('close', end);
  }

  #openExchange(request: IncomingMessage): Exchange | undefined {
    for (const exchange of this.#connections.get(request.socket)?.open ?? [])
      if (exchange.request === request) return exchange;
    return undefined;
  }

  /** Closes the connections without an open request that have been idle for at least `leastMs`. */
  closeIdle(leastMs = 0): void {
    const sinceMs = this.#clock.monotonic() - leastMs;
    for (const [socket, { open, idleSinceMs }] of this.#connections)
      if (open.size === 0 && idleSinceMs <= sinceMs) socket.destroySoon();
  }

  /** Closes every connection at once. Returns how many had an open request. */
  cut(): number {
    const busy = [...this.#connections.values()].filter(({ open }) => open.size > 0).length;
    for (const socket of this.#connections.keys()) socket.destroy();
    return busy;
  }

  #connected(socket: Socket): void {
    this.#connections.set(socket, { open: new Set(), idleSinceMs: this.#clock.monotonic() });
    socket.once('close', () => this.#connections.delete(socket));
  }

  #onRequest(request: IncomingMessage, response: ServerResponse): void {
    const connection = this.#connections.get(request.socket);
    if (connection === undefined) return;
    const exchange: Exchange = { request, response, ends: [] };
    connection.open.add(exchange);
    this.#requests++;
    response.on('close', () => this.#ended(connection, exchange));
  }

  #ended(connection: Connection, exchange: Exchange): void {
    if (!connection.open.delete(exchange)) return;
    connection.idleSinceMs = this.#clock.monotonic();
    this.#requests--;
    for (const end of exchange.ends) end();
  }
}
