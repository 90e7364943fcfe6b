import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { type HttpResponse, isLoopback, json, listenPlainly } from '@tidemark/service-kit/plain';
import type { ConsoleSettings } from './config.ts';
import { forward, refusal } from './forward.ts';
import { respondWithWarnings } from './warnings.ts';

/** The files of the page, by their path below the prefix. */
type Files = ReadonlyMap<string, Pick<HttpResponse, 'body' | 'contentType'>>;

/** The page runs its own script only, cannot turn a string into HTML, and cannot be framed. */
const HEADERS = {
  'content-security-policy':
    "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cache-control': 'no-store',
};

/** Requests are limited because each holds a service's response in memory. */
export const REQUESTS_MAX = 64;

/** The maximum size of an event that is typed into the page. */
export const BODY_BYTES_MAX = 256 * 1024;

/** Serves the page, and passes its calls on to the services. It has no state and no credentials of its own. */
export async function serveConsole(settings: ConsoleSettings, files: Files, leaving: AbortSignal) {
  const open = new Set<Promise<HttpResponse>>();
  const serve = async (request: IncomingMessage, body: Buffer | null): Promise<HttpResponse> => {
    if (request.url === '/readyz' && leaving.aborted) return refusal(503, 'the console is stopping');
    if (request.url === '/livez' || request.url === '/readyz') return json('{"status":"ok"}');
    if (open.size >= REQUESTS_MAX) return refusal(503, `the console has ${REQUESTS_MAX} open requests: try again`);
    const responding = respondTo(request, body, settings, files);
    open.add(responding);
    const response = await responding.finally(() => open.delete(responding));
    return { ...response, headers: { ...response.headers, ...HEADERS } };
  };
  const listener = await listenPlainly(settings.CONSOLE_ADDR, serve, BODY_BYTES_MAX);
  const close = async () => {
    await Promise.allSettled(open);
    // Lets their answers be written.
    await setImmediate();
    await listener.close();
  };
  return { url: listener.url, close };
}

async function respondTo(
  request: IncomingMessage,
  body: Buffer | null,
  settings: ConsoleSettings,
  files: Files,
): Promise<HttpResponse> {
  const { method = '', headers } = request;
  const prefix = settings.CONSOLE_PATH;
  if (!isOwnHost(headers.host ?? '', settings)) {
    const fix = 'open it as localhost, set TIDEMARK_AUTH to tokens or jwt, or with none add the name to CONSOLE_HOSTS';
    return refusal(403, `the console does not serve this host name: ${fix}`);
  }
  const url = URL.parse(request.url ?? '', 'http://console');
  if (url === null) return refusal(400, 'the request target is malformed');
  if (!url.pathname.startsWith(prefix)) return { status: 307, body: '', headers: { location: prefix } };
  const name = url.pathname.slice(prefix.length);
  const file = files.get(name);
  if (file !== undefined && (method === 'GET' || method === 'HEAD')) return { status: 200, ...file };
  if (!name.startsWith('api/')) return refusal(404, 'not found');
  // A page of another origin can send this header only after a preflight, which is refused here.
  if (headers['tidemark-console'] !== '1' || (headers['sec-fetch-site'] ?? 'same-origin') !== 'same-origin')
    return refusal(403, "only the console's own page may call the services through it");
  if (body === null) return refusal(413, `the console posts at most ${BODY_BYTES_MAX / 1024} KiB: use tidemark ingest`);
  // The path travels in the query, because browsers and gateways rewrite the segments `..` and `%2F` of a path, and an
  // id may be exactly that.
  const path = url.searchParams.get('path') ?? '';
  if (name === 'api/console') return respondWithWarnings(path, headers.authorization, settings);
  const tenant = url.searchParams.get('tenant') ?? undefined;
  const sent = method === 'POST' && body.length > 0 ? body : undefined;
  const call = { method, path, authorization: headers.authorization, tenant, body: sent };
  return forward(name.slice('api/'.length), call, settings);
}

/**
 * Any site can point its own name at this address and so become the page's origin. Without tokens that would give it
 * the services.
 */
function isOwnHost(header: string, { TIDEMARK_AUTH: auth, CONSOLE_HOSTS: hosts = [] }: ConsoleSettings): boolean {
  if (auth === 'tokens' || auth === 'jwt') return true;
  const host = header
    .toLowerCase()
    .replace(/:\d+$/, '')
    .replace(/^\[(.*)\]$/, '$1');
  return isLoopback(host) || (auth === 'none' && (isIP(host) !== 0 || hosts.includes(host)));
}
