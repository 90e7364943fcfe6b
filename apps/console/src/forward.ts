import http from 'node:http';
import https from 'node:https';
import type { HttpResponse } from '@tidemark/service-kit/plain';
import type { ConsoleSettings } from './config.ts';

interface ForwardedRequest {
  readonly method: string;
  /** The percent-encoded path, with its query. */
  readonly path: string;
  readonly authorization: string | undefined;
  readonly tenant?: string | undefined;
  /** The body of an event, or of a request to move a cursor. */
  readonly body?: Buffer | undefined;
}

export const CALL_MS_MAX = 15_000;
const PROBE_MS_MAX = 3000;
/** This is four times the page size of a service, to allow for JSON escapes. */
const RESPONSE_BYTES_MAX = 32 * 1024 * 1024;

const QUERY_ROUTE = /^\/v1\/streams\/[^/]+\/totals\//;
const SLOW_QUERY =
  `the query was stopped after ${CALL_MS_MAX / 1000} s: choose whole months or a shorter range, ` +
  'add missing rollups with tidemark table rollup, or use tidemark query, which waits longer';

/** `*` is one segment, as encodeURIComponent writes it. */
function routes(...own: string[]): RegExp {
  const any = ['GET /readyz', 'GET /v1/(caller|stats)', ...own].join('|').replaceAll('*', "[\\w.!~*'()%-]+");
  return new RegExp(`^(${any})(\\?[\\w.*%+=&-]*)?$`);
}

/** The routes that the page uses. Nothing can be pushed, erased or rebuilt through the console. */
const SERVICES = [
  {
    name: 'ingest',
    setting: 'CONSOLE_INGEST_URL',
    routes: routes('GET /v1/(tables|table-files|queues/*)', 'POST /v1/ingest'),
  },
  {
    name: 'relay',
    setting: 'CONSOLE_RELAY_URL',
    routes: routes(
      'GET /v1/(queues|streams|consumers)',
      'GET /v1/intake/*(/*)?',
      'GET /v1/streams/*/head',
      'GET /streams/*/ops',
      'POST /v1/streams/*/consumers/*/(move|parked/\\d+/retry)',
      'DELETE /v1/streams/*/consumers/*/parked/\\d+',
      'GET /v1/dead-letters/*(/(*%3A)?\\d+)?',
      'POST /v1/dead-letters/*/(*%3A)?\\d+/replay',
      'DELETE /v1/dead-letters/*/(*%3A)?\\d+',
    ),
  },
  {
    name: 'fold-worker',
    setting: 'CONSOLE_FOLD_URL',
    routes: routes(
      'GET /v1/fold(/(streams|summary|parked|leases|totals))?',
      'GET /v1/table-files',
      'GET /v1/streams/*/(watermark|lag|projections|parked|totals/*|documents(/*){0,2})',
      'POST /v1/streams/*/parked/\\d+/retry',
      'DELETE /v1/streams/*/parked/\\d+',
    ),
  },
] as const;

export function refusal(status: number, error: string, outcome = 'not-done'): HttpResponse {
  return { status, body: JSON.stringify({ error }), headers: { 'tidemark-outcome': outcome } };
}

/**
 * Passes a call of the page on with the caller's own credentials, once. Never rejects. The status is 502 if the
 * connection fails, and 504 if the service responds neither to the call nor to a probe.
 */
export async function forward(name: string, call: ForwardedRequest, settings: ConsoleSettings): Promise<HttpResponse> {
  const service = SERVICES.find((candidate) => candidate.name === name);
  if (!service?.routes.test(`${call.method} ${call.path}`)) return refusal(404, 'the console does not use this route');
  if (!/^[\w-]*$/.test(call.tenant ?? '')) return refusal(400, 'a tenant has only letters, digits, _ and -');
  const base = new URL(settings[service.setting]);
  const signal = AbortSignal.timeout(CALL_MS_MAX);
  const send = (request: ForwardedRequest) =>
    exchange(base, request, signal).catch(async ({ code, message }: NodeJS.ErrnoException) => {
      const isUndone = request.method === 'GET' || code === 'ECONNREFUSED' || code === 'ENOTFOUND';
      const outcome = isUndone ? 'not-done' : 'unknown';
      const { setting } = service;
      if (!signal.aborted)
        return refusal(502, `cannot reach ${name} (${code ?? message}): check that it runs at ${setting}`, outcome);
      const late = `has not responded within ${CALL_MS_MAX / 1000} s`;
      if (!(await isAlive(base))) return refusal(504, `${name} ${late}: check its log, and ${setting}`, outcome);
      // The page retries after a 503, which would keep the fold-worker busy with a query that never finishes.
      if (QUERY_ROUTE.test(request.path)) return refusal(422, SLOW_QUERY);
      return refusal(503, `${name} is running, but is busy and ${late}`, outcome);
    });
  if (settings.TIDEMARK_AUTH === 'tokens' || settings.TIDEMARK_AUTH === 'jwt') {
    // This console serves other machines because the services check tokens. One that relies on loopback must stay
    // closed.
    const caller = await send({ method: 'GET', path: '/v1/caller', authorization: call.authorization });
    if (caller.status !== 200) return { ...caller, headers: { 'tidemark-outcome': 'not-done' } };
    if (!caller.body.startsWith('{"name":"'))
      return refusal(500, `${name} does not check tokens: give it the same TIDEMARK_AUTH as the console`);
  }
  return send(call);
}

/** Tells a service that is busy with a request from one that hangs. */
const isAlive = (base: URL): Promise<boolean> =>
  exchange(base, { method: 'GET', path: '/livez', authorization: undefined }, AbortSignal.timeout(PROBE_MS_MAX)).then(
    ({ status }) => status === 200,
    () => false,
  );

/** Each call has its own connection, so that a load balancer shows the page all replicas in turn. */
async function exchange(base: URL, call: ForwardedRequest, signal: AbortSignal): Promise<HttpResponse> {
  const { method, path, authorization, tenant, body } = call;
  const headers = {
    accept: 'application/json',
    ...(authorization !== undefined && { authorization }),
    ...(tenant !== undefined && { 'x-tenant-id': tenant }),
    ...(body !== undefined && { 'content-type': 'application/json' }),
  };
  const options = { method, path: base.pathname.replace(/\/$/, '') + path, headers, signal, agent: false };
  const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
    (base.protocol === 'https:' ? https : http).request(base, options, resolve).on('error', reject).end(body);
  });
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > RESPONSE_BYTES_MAX) return refusal(422, 'the response exceeds 32 MiB: call the service directly');
    chunks.push(chunk);
  }
  // No other header is passed on: WWW-Authenticate would open the browser's own dialog.
  const passed = ['tidemark-outcome', 'tidemark-warning'].filter((name) => name in response.headers);
  return {
    status: response.statusCode ?? 502,
    body: Buffer.concat(chunks).toString(),
    headers: Object.fromEntries(passed.map((name) => [name, String(response.headers[name])])),
  };
}
