import type { FastifyReply } from 'fastify';
import { DISK_FULL, type Fault, type FaultCode, INTERNAL_ERROR, SERVICE_DENIED } from '@tidemark/kernel';

/** An HTTP response as a value. An empty body is sent as no body. */
export interface HttpResponse {
  readonly status: number;
  readonly body: string;
  /** Default: application/json for a body that is not empty. */
  readonly contentType?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

export function send(reply: FastifyReply, response: HttpResponse): FastifyReply {
  reply.code(response.status);
  if (response.headers !== undefined) reply.headers(response.headers);
  if (response.body === '') return reply.send();
  // Sent as a string, the body leaves in one write with the head. Without a serializer Fastify would add a charset to
  // its type.
  return reply
    .header('content-type', response.contentType ?? 'application/json')
    .serializer(asItIs)
    .send(response.body);
}

const asItIs = (body: unknown): string => body as string;

/** Sends the bytes as they are, without a copy: answers with the same bytes share them in memory. */
export function sendJson(reply: FastifyReply, bytes: Uint8Array): FastifyReply {
  return reply.code(200).header('content-type', 'application/json').send(bytes);
}

const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown };

/** The serializer of what handlers return. It writes a bigint as a number with every digit. */
export const serialize = (body: unknown): string =>
  JSON.stringify(body, (_, value: unknown) => (typeof value === 'bigint' ? rawJSON(String(value)) : value));

export const json = (body: string, headers: Readonly<Record<string, string>> = {}): HttpResponse => ({
  status: 200,
  body,
  headers,
});

/** The HTTP status of each fault code. It is defined nowhere else. */
const STATUS: Readonly<Record<FaultCode, number>> = {
  invalid: 422,
  malformed: 400,
  unsupported: 415,
  too_large: 413,
  not_found: 404,
  gone: 410,
  conflict: 409,
  denied: 403,
  unavailable: 503,
  overloaded: 503,
  deadline: 503,
  disk_full: 503,
  corrupt: 500,
  misconfigured: 500,
  unknown_outcome: 500,
  internal: 500,
};

/**
 * What clients get instead of the text of a backend's fault, which may name files, tables or addresses. The log has the
 * original.
 */
const PUBLIC_TEXTS: Readonly<Partial<Record<FaultCode, string>>> = {
  unavailable: 'temporarily unavailable: try again later',
  disk_full: DISK_FULL,
  corrupt: INTERNAL_ERROR,
  misconfigured: INTERNAL_ERROR,
  unknown_outcome: INTERNAL_ERROR,
  internal: INTERNAL_ERROR,
};

/** Whether only the log gets the text of the fault. */
export function isWithheld({ code }: Fault): boolean {
  return code in PUBLIC_TEXTS;
}

/** The text of a fault for clients. A text that is also its summary has nothing to withhold. */
export function publicText(fault: Fault): string {
  if (fault.permission !== undefined && isWithheld(fault))
    return `${SERVICE_DENIED} ${fault.permission}: grant it to its role; its log names the resource`;
  return fault.summary === fault.message ? fault.message : (PUBLIC_TEXTS[fault.code] ?? fault.message);
}

/** The answer to a fault: its status, `Tidemark-Outcome`, `Retry-After` where a retry helps, and JSON with `error`. */
export function faultResponse(fault: Fault): HttpResponse {
  const status = STATUS[fault.code];
  const headers: Record<string, string> = { 'tidemark-outcome': fault.outcome };
  const retryAfterMs = fault.retryAfterMs ?? (status === 503 ? 5000 : undefined);
  if (retryAfterMs !== undefined) headers['retry-after'] = String(Math.ceil(retryAfterMs / 1000));
  return { status, body: JSON.stringify({ error: publicText(fault) }), headers };
}
