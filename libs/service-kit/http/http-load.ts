import type { IncomingMessage, RequestListener, Server } from 'node:http';
import type { Socket } from 'node:net';
import { type Clock, Fault, type Sleeper } from '@tidemark/kernel';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { BodyPace } from './body-pace.ts';
import { type HttpBounds, httpServer, IDLE_MS_MIN, RETRY_AFTER_MS, Traffic } from './http-server.ts';
import type { Metrics } from '../telemetry/metrics.ts';
import { UnreadResponses } from './unread-responses.ts';

type Bound = 'connections' | 'requests' | 'pipelined' | 'bodies' | 'answers' | 'store';

declare module 'fastify' {
  interface FastifyRequest {
    /** The bytes reserved for the request's body. It is undefined before any are, and null when all are released. */
    heldBytes: number | null | undefined;
    unprovenBytesMax: number | undefined;
  }
}

/**
 * Marks a request whose body must be read before it is known who sent it. Call it before the body is read. Such bodies
 * have a smaller limit and share half of the memory for bodies, so that they cannot keep other callers out.
 */
export function limitUnproven(request: FastifyRequest, bytesMax: number): void {
  request.unprovenBytesMax = bytesMax;
}

/**
 * An unproven body gets at most this part of what is free for them, so that a flood of large ones leaves room for
 * smaller ones.
 */
const UNPROVEN_PART = 1 / 4;

/** These are served at any load, because orchestrators restart a process whose probes fail. */
const PROBES: readonly (string | undefined)[] = ['/livez', '/readyz', '/metrics'];

interface LoadOptions {
  readonly metrics: Metrics;
  readonly clock: Clock;
  readonly sleeper: Sleeper;
}

/** Limits the connections, requests, bodies and answers that a process handles at the same time (OPS-4). */
export class HttpLoad {
  readonly traffic: Traffic;
  readonly servers: Server[] = [];
  readonly bounds: HttpBounds;
  readonly #bodies: ByteBudget;
  /** The part of the bodies that is unproven. */
  readonly #unproven: ByteBudget;
  readonly #pace: BodyPace;
  readonly #responses: UnreadResponses;
  readonly #surplus = new WeakSet<Socket>();
  /** Requests with a body whose handler is running, and those of them whose client has left. */
  readonly #handled = new Set<FastifyRequest>();
  readonly #abandoned = new Set<FastifyRequest>();
  readonly #refused;

  constructor(bounds: HttpBounds, { metrics, clock, sleeper }: LoadOptions) {
    this.bounds = bounds;
    this.traffic = new Traffic(clock);
    this.#pace = new BodyPace(bounds, clock, sleeper);
    this.#bodies = new ByteBudget(bounds.bodiesBytesMax);
    this.#unproven = new ByteBudget(bounds.bodiesBytesMax / 2);
    this.#responses = new UnreadResponses(bounds);
    const held = () => ({ bodies: this.#bodies.held, answers: this.#responses.bytes });
    metrics.gaugesOf(
      'tidemark_http_held_bytes',
      'Bytes of in-flight request `bodies` and of unread responses (`answers`). TIDEMARK_BODIES_BYTES limits each.',
      'kind',
      held,
    );
    metrics.gaugeOf(
      'tidemark_http_connections',
      'Open connections. TIDEMARK_CONNECTIONS limits them.',
      () => this.traffic.connections,
    );
    metrics.gaugeOf(
      'tidemark_http_requests',
      'Open requests, including long polls and event streams.',
      () => this.traffic.requests,
    );
    this.#refused = metrics.counter(
      'tidemark_http_refused_total',
      'Requests refused at a limit: `bodies`, `answers`, `connections`, ' +
        '`requests`, `pipelined`, `store` for an ingest beyond its capacity, or `pace` (408) for a slow body.',
      ['bound'],
    );
    // The counters start at 0, so that `increase` counts the first refusal too.
    for (const bound of [...Object.keys(WORDS), 'pace']) this.#refused.inc({ bound }, 0);
  }

  serve(handler: RequestListener): Server {
    const server = httpServer(handler, this.bounds, this.traffic);
    server.on('connection', (socket: Socket) => {
      if (this.traffic.connections >= this.bounds.connectionsMax) this.traffic.closeIdle(IDLE_MS_MIN);
      if (this.traffic.connections > this.bounds.connectionsMax) this.#surplus.add(socket);
    });
    this.servers.push(server);
    return server;
  }

  /** Throws a Fault `overloaded` when a limit is reached. Called before the body is read. */
  admit(request: FastifyRequest, reply: FastifyReply): void {
    const bound = this.#reached(request.raw);
    if (bound === undefined || isProbe(request)) return;
    if (bound !== 'requests') reply.header('connection', 'close');
    // Requests that have already been read from the connection are still answered; no more are read.
    if (bound === 'pipelined') request.raw.socket.pause();
    throw this.#refusal(bound);
  }

  /** Throws a Fault `overloaded`, for a request that would wait too long for its store. */
  refuseForStore(retryAfterMs?: number): never {
    throw this.#refusal('store', retryAfterMs);
  }

  /**
   * Reserves memory for a body by its Content-Length, before it is read and until the answer ends. Throws a Fault
   * `too_large` when it is larger than its route allows.
   */
  reserveBody(request: FastifyRequest, reply: FastifyReply): void {
    const bytes = bodyBytes(request);
    if (bytes > bodyBytesMax(request)) throw bodyTooLarge(request);
    if (bytes > 0) this.holdBody(request, reply, bytes);
  }

  /**
   * Reserves memory until the answer ends, also while a body of unknown size arrives. Throws a Fault `overloaded` when
   * the limit for all bodies is reached.
   */
  holdBody(request: FastifyRequest, reply: FastifyReply, bytes: number): void {
    const held = request.heldBytes;
    if (held === null) throw new Fault('malformed', 'invalid request body');
    const total = (held ?? 0) + bytes;
    const isUnproven = request.unprovenBytesMax !== undefined;
    if (isUnproven && total > (this.#unproven.free + (held ?? 0)) * UNPROVEN_PART) throw this.#refusal('bodies');
    if (!this.#bodies.reserve(bytes)) throw this.#refusal('bodies');
    if (isUnproven) this.#unproven.hold(bytes);
    request.heldBytes = total;
    if (held === undefined) this.traffic.whenEnded(request.raw, reply.raw, () => this.#endResponse(request));
  }

  /** Until `endHandler`, the request and its body count against the limits even if the client leaves. */
  beginHandler(request: FastifyRequest): void {
    if (request.heldBytes) this.#handled.add(request);
  }

  /** May be called more than once. */
  endHandler(request: FastifyRequest): void {
    this.#handled.delete(request);
    if (this.#abandoned.delete(request)) this.dropBody(request);
  }

  #endResponse(request: FastifyRequest): void {
    if (this.#handled.has(request)) this.#abandoned.add(request);
    else this.dropBody(request);
  }

  /** Releases the memory of its body. What still arrives of it is not kept. */
  dropBody(request: FastifyRequest): void {
    this.#bodies.release(request.heldBytes ?? 0);
    if (request.unprovenBytesMax !== undefined) this.#unproven.release(request.heldBytes ?? 0);
    request.heldBytes = null;
  }

  /** Requires the minimum rate of a body that is about to be read. */
  awaitBody(request: FastifyRequest, reply: FastifyReply): void {
    const { raw } = request;
    if (isRead(raw)) return;
    const stop = this.#pace.watch(raw, bodyBytes(request), () => void this.#refused.inc({ bound: 'pace' }));
    this.traffic.whenEnded(raw, reply.raw, stop);
  }

  /**
   * Counts the memory of an answer until its client has read it; a client that reads nothing is disconnected. Answers
   * that share their bytes count once. Returns a Fault to send instead when the limit is reached, because many requests
   * may have been admitted before it was. Answers to writes are never replaced.
   */
  holdAnswer(request: FastifyRequest, reply: FastifyReply, payload: unknown): Fault | null {
    const reader = request.raw.socket ?? {};
    this.#responses.limitStalling(reader);
    if ((typeof payload !== 'string' && !(payload instanceof Uint8Array)) || payload.length === 0) return null;
    const isGivenUp = isRead(request.raw) && reply.statusCode < 300 && !isProbe(request);
    const bytes = Buffer.byteLength(payload);
    if (isGivenUp && !this.#responses.hasRoom(payload, bytes)) return this.#refusal('answers');
    this.traffic.whenEnded(request.raw, reply.raw, this.#responses.hold(reader, payload, bytes));
    return null;
  }

  /** Call it when all servers are closed and every request has ended. */
  close(): void {
    this.#pace.close();
  }

  #reached(raw: IncomingMessage): Bound | undefined {
    const { socket } = raw;
    const { connectionsMax, pipelinedMax } = this.bounds;
    if (this.#surplus.has(socket) && this.traffic.connections > connectionsMax) return 'connections';
    if (this.traffic.requestsOf(socket) > pipelinedMax) return 'pipelined';
    return this.traffic.requests + this.#abandoned.size > connectionsMax ? 'requests' : undefined;
  }

  #refusal(bound: Bound, retryAfterMs = RETRY_AFTER_MS): Fault {
    this.#refused.inc({ bound });
    return new Fault('overloaded', WORDS[bound], { retryAfterMs });
  }
}

const isProbe = ({ routeOptions }: FastifyRequest): boolean => PROBES.includes(routeOptions.url);

export const isRead = ({ method }: IncomingMessage): boolean => method === 'GET' || method === 'HEAD';

const WORDS: Readonly<Record<Bound, string>> = {
  connections: 'too many connections',
  requests: 'too many concurrent requests',
  pipelined: 'too many concurrent requests on this connection',
  bodies: 'too many concurrent request bodies',
  answers: 'too many unread responses',
  store: 'too many requests are waiting for the database',
};

export const bodyBytesMax = (request: FastifyRequest): number =>
  request.unprovenBytesMax ?? request.routeOptions.bodyLimit;

export function bodyTooLarge(request: FastifyRequest, inflated = false): Fault {
  const how = inflated ? ' when decompressed' : '';
  return new Fault('too_large', `request body exceeded ${bodyBytesMax(request)} bytes${how}`);
}

/** 0 for chunked bodies, which are counted while they arrive. */
function bodyBytes({ raw, headers }: FastifyRequest): number {
  return isRead(raw) ? 0 : Number(headers['content-length'] ?? 0);
}

/** A limit on bytes in use. Each caller releases what it has taken, once. */
class ByteBudget {
  readonly bytesMax: number;
  #held = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  get held(): number {
    return this.#held;
  }

  get free(): number {
    return this.bytesMax - this.#held;
  }

  /** Takes the bytes if they fit; false when they do not. */
  reserve(bytes: number): boolean {
    if (this.#held + bytes > this.bytesMax) return false;
    this.hold(bytes);
    return true;
  }

  /** Takes bytes that are already in memory, also beyond the limit. */
  hold(bytes: number): void {
    this.#held += bytes;
  }

  release(bytes: number): void {
    this.hold(-bytes);
  }
}
