import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { HttpResponse } from './response.ts';
import type { Routes } from './requests.ts';

/** The origins whose pages may use the service from a browser. */
export type CorsOrigins = '*' | readonly string[];

/** `*`, or comma-separated origins as browsers send them. */
export const corsOrigins = z.string().transform((text, context): CorsOrigins => {
  const origins = text.split(',').map((origin) => origin.trim());
  if (origins.length === 1 && origins[0] === '*') return '*';
  if (origins.every((origin) => URL.canParse(origin) && new URL(origin).origin === origin)) return origins;
  context.addIssue({
    code: 'custom',
    message: 'must be * or comma-separated origins such as https://app.example.org',
  });
  return z.NEVER;
});

/** The headers of answers that a page can read, beside those that browsers always show. */
const EXPOSED = [
  'Tidemark-Seq',
  'Tidemark-Repeated',
  'Tidemark-Head',
  'Tidemark-Floor',
  'Tidemark-Lost-After',
  'Tidemark-Partitions',
  'Tidemark-Op',
  'Tidemark-Outcome',
  'Tidemark-Warning',
  'Retry-After',
  'X-Request-Id',
  'Accept-Encoding',
  'Allow',
  'Link',
  'WWW-Authenticate',
  'Date',
].join(', ');
/** The headers that a page can send, beside those that browsers always allow. */
const HEADERS =
  'Authorization, Content-Type, Content-Encoding, Idempotency-Key, Last-Event-ID, Tidemark-Rows, X-Request-Id, ' +
  'X-Tenant-ID, traceparent, tracestate';
const PREFLIGHT_SECS = '600';

/**
 * Sets the CORS headers of an answer, also of an early refusal. For origins that are not allowed there are none, so
 * browsers hide the answer from them. Cookies are never allowed.
 */
export function allowOrigin(origins: CorsOrigins, request: FastifyRequest, reply: FastifyReply): void {
  reply.header('vary', [reply.getHeader('vary') ?? [], 'Origin'].flat().join(', '));
  const { origin } = request.headers;
  if (!isAllowedOrigin(origins, origin)) return;
  reply.header('access-control-allow-origin', origins === '*' ? '*' : origin);
  reply.header('access-control-expose-headers', EXPOSED);
}

/**
 * The answer to a preflight request; undefined for any other request. It needs no credentials, because browsers send
 * none with it. It allows the methods of all routes on every path, so that a page can read a 404 or 405 too.
 */
export function preflightResponse(
  origins: CorsOrigins,
  routes: Routes,
  { method, headers }: FastifyRequest,
): HttpResponse | undefined {
  const isPreflight = method === 'OPTIONS' && headers['access-control-request-method'] !== undefined;
  if (!isPreflight || !isAllowedOrigin(origins, headers.origin)) return undefined;
  return {
    status: 204,
    body: '',
    headers: {
      'access-control-allow-methods': routes.methods.join(', '),
      'access-control-allow-headers': HEADERS,
      'access-control-max-age': PREFLIGHT_SECS,
    },
  };
}

export const isAllowedOrigin = (origins: CorsOrigins, origin: string | undefined): origin is string =>
  origin !== undefined && (origins === '*' || origins.includes(origin));
