import type { IncomingHttpHeaders } from 'node:http';
import { Fault } from '@tidemark/kernel';
import type { HttpResponse } from '../http/response.ts';

/** Credentials that were valid when their request arrived, and are no longer. It is answered with a challenge. */
export class LapsedCredentials extends Fault {}

/** The answer as a 401 that says how to authenticate. `invalid`: the request had credentials. */
export function challenged(response: HttpResponse, headers: IncomingHttpHeaders, invalid: boolean): HttpResponse {
  const bearer = `Bearer realm="tidemark"${invalid ? ', error="invalid_token"' : ''}`;
  // Offered Basic, a browser would show its own login dialog, and keep the answer from the page until that is closed.
  const challenge = isFromPage(headers) ? bearer : `${bearer}, Basic realm="tidemark", charset="UTF-8"`;
  return { ...response, status: 401, headers: { ...response.headers, 'www-authenticate': challenge } };
}

/** Whether a page in a browser asks, and not a program or a person in the address bar. */
function isFromPage(headers: IncomingHttpHeaders): boolean {
  const destination = headers['sec-fetch-dest'];
  if (destination !== undefined) return destination !== 'document';
  // Browsers name the destination only to https and loopback addresses. Programs that call themselves Mozilla name no
  // language.
  const isBrowser = /^Mozilla\//.test(headers['user-agent'] ?? '') && headers['accept-language'] !== undefined;
  return isBrowser && !headers.accept?.includes('text/html');
}
