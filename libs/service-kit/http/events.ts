import type { ServerResponse } from 'node:http';
import type { EventSink, Events } from '@tidemark/kernel/tail';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { stillAllowed } from '../auth/guard.ts';
import type { HttpResponse } from './response.ts';

/** Whether `Accept` names server-sent events without excluding them. */
export function wantsEvents({ headers }: FastifyRequest): boolean {
  return (headers.accept ?? '').split(',').some((range) => {
    const [type, ...parameters] = range.split(';').map((part) => part.trim().toLowerCase());
    return type === 'text/event-stream' && !parameters.some((parameter) => /^q=0(\.0*)?$/.test(parameter));
  });
}

/**
 * Returns `Last-Event-ID`, which says where a reconnecting client resumes. Returns null for a first connection, whose
 * URL says where it begins.
 */
export function lastEventId({ headers }: FastifyRequest): string | null {
  const id = headers['last-event-id'];
  return id === undefined || id === '' ? null : String(id);
}

/** Answers with server-sent events, until the client has gone or may read no more. */
export async function sendEvents(request: FastifyRequest, reply: FastifyReply, events: Events): Promise<void> {
  // A stream mostly ends because the service stops. A client that kept the connection would use it again just as it is
  // closed.
  if (request.method !== 'HEAD') reply.header('connection', 'close');
  const response = beginEvents(reply);
  if (request.method !== 'HEAD') return events.run(new ResponseSink(response), () => stillAllowed(request));
  events.leave();
  response.end();
}

/**
 * What a request for events gets instead of a 503, after which an EventSource would never connect again: a stream that
 * says when to come back, and ends. It has no comment, which clients would take for a sign of health.
 */
export function retryLater(reply: FastifyReply): HttpResponse {
  const retryMs = Number(reply.getHeader('retry-after') ?? 5) * 1000;
  const { 'content-type': contentType, ...headers } = EVENTS_HEADERS;
  return { status: 200, body: `retry: ${retryMs}\n\n`, contentType, headers };
}

const EVENTS_HEADERS = {
  'content-type': 'text/event-stream',
  'cache-control': 'no-store',
  // Some proxies buffer a response until it is complete.
  'x-accel-buffering': 'no',
};

/** Sends the head of an event stream without Fastify, which would wait for the end of the response. */
function beginEvents(reply: FastifyReply): ServerResponse {
  const headers = { ...reply.getHeaders(), ...EVENTS_HEADERS };
  reply.hijack();
  reply.raw.writeHead(200, headers as NodeJS.Dict<string | number | string[]>);
  reply.raw.flushHeaders();
  return reply.raw;
}

class ResponseSink implements EventSink {
  readonly #response: ServerResponse;

  constructor(response: ServerResponse) {
    this.#response = response;
    response.on('error', () => {}); // `close` follows.
  }

  write(bytes: Uint8Array): boolean {
    return this.#response.write(bytes);
  }

  drained(): Promise<void> {
    const response = this.#response;
    if (!response.writableNeedDrain || response.destroyed) return Promise.resolve();
    return new Promise((resolve) => {
      const done = () => {
        response.off('drain', done);
        response.off('close', done);
        resolve();
      };
      response.on('drain', done);
      response.on('close', done);
    });
  }

  end(): void {
    this.#response.end();
  }

  destroy(): void {
    this.#response.destroy();
  }
}
