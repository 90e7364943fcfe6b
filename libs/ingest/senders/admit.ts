import { type SenderSettings, isSigned } from '@tidemark/tables';
import { type IngestResponse, refuse } from '../response.ts';
import { EVERYTHING, type Permit, type IngestCaller, permitFor } from '../permission.ts';
import { NOT_LOADED, type TableSettings, type Tables, grantRefusal, lookupRefusal } from '../tables.ts';
import type { Headers } from './headers.ts';
import { type BadSignature, type Signature, readSignature, signedAs } from './signatures.ts';

/** Anyone can send a body to the check of a signature, so it is small. */
export const SIGNED_BODY_BYTES_MAX = 1024 * 1024;

/** What is known of a request to `/v1/in` before its body arrives. */
export interface SenderHead {
  readonly tenant: string;
  readonly table: string;
  readonly headers: Headers;
  /** Wall clock: when the request arrived. */
  readonly receivedMs: number;
  /** Absent if the service does not authenticate its callers, or the caller is a stranger. */
  readonly sender?: IngestCaller | undefined;
  /** The token came in the parameter `access_token`. */
  readonly hasQueryToken?: boolean;
  /**
   * Set for a stranger: a caller without a token that may write to the table. It makes the one refusal that he gets for
   * a wrong signature, an unknown tenant and an unknown table.
   */
  readonly refuseStranger?: (() => IngestResponse) | undefined;
}

export interface AdmittedSender {
  readonly kind: 'admitted';
  readonly tenant: string;
  readonly table: TableSettings;
  readonly sender: SenderSettings;
  readonly permit: Permit;
  /** What the body must match; null for a format without signatures. */
  readonly signature: Signature | null;
}

export interface SenderRefusal {
  readonly kind: 'refused';
  readonly answer: IngestResponse;
  /** Set if the signature was the cause. */
  readonly signature?: BadSignature;
  /** Set if a signed body was refused before it could be verified. */
  readonly unfit?: string;
}

/** Checks what can be checked before the body is read. It asks no store. */
export function admitSender(head: SenderHead, tables: Tables): AdmittedSender | SenderRefusal {
  const { tenant, headers, refuseStranger } = head;
  if (headers['x-tenant-id']?.some((named) => named !== '' && named !== tenant))
    return refusal(400, 'invalid X-Tenant-ID: it differs from the tenant in the path');
  // This is checked before the look-up, so that these responses do not tell a stranger which tables exist.
  const unfit = refuseStranger !== undefined && signedAs(headers) !== null ? unfitBody(headers) : null;
  if (unfit !== null) return unfit;
  const lookup = tables.tenant(tenant);
  // A sender that is told 401 may give up, although its events can be stored as soon as the settings are fixed.
  if (lookup.kind === 'invalid' || lookup.kind === 'no_queue') return refusal(...lookupRefusal(tenant, lookup.kind));
  const table = lookup.kind === 'served' ? lookup.tables.get(head.table) : undefined;
  const sender = table?.sender ?? null;
  if (sender === null && lookup.kind === 'served' && lookup.isStale) return refusal(503, NOT_LOADED);
  if (table !== undefined && sender !== null && isSigned(sender.format)) {
    const signature = readSignature(sender.format, headers, head.receivedMs);
    if (signature.kind === 'bad') return refuseSignature(head, signature);
    // No 401, so that the sender repeats the request until the file is fixed.
    if (sender.keys.length === 0) return refusal(503, 'the file with the secret of the table is missing or invalid');
    return unfitBody(headers) ?? { kind: 'admitted', tenant, table, sender, permit: EVERYTHING, signature };
  }
  if (refuseStranger !== undefined) return { kind: 'refused', answer: refuseStranger() };
  if (lookup.kind !== 'served') return refusal(...lookupRefusal(tenant, lookup.kind));
  if (table === undefined) return refusal(404, `unknown table: ${head.table}`);
  if (sender === null)
    return refusal(404, `the table ${head.table} has no sender: add one to its file, or use /v1/ingest`);
  // Proxies log URLs, so only the format whose specification demands it takes a token there.
  if (head.sender !== undefined && head.hasQueryToken && sender.format !== 'cloudevents')
    return refusal(401, 'only a cloudevents table takes access_token: send the token in the header Authorization');
  const permit = permitFor(table, head.sender ?? null);
  if (permit === null) return refusal(...grantRefusal(table));
  return { kind: 'admitted', tenant, table, sender, permit, signature: null };
}

export function refuseSignature({ refuseStranger }: SenderHead, signature: BadSignature): SenderRefusal {
  return { kind: 'refused', answer: refuseStranger?.() ?? refuse(401, signature.error), signature };
}

/** Refuses a signed body that is compressed or too large. */
function unfitBody(headers: Headers): SenderRefusal | null {
  const unfit = (status: number, error: string): SenderRefusal => ({ ...refusal(status, error), unfit: error });
  if (headers['content-encoding']?.some((coding) => coding.toLowerCase() !== 'identity'))
    return unfit(415, 'a signed body cannot have a Content-Encoding: send it uncompressed');
  if (Number(headers['content-length']?.[0] ?? 0) > SIGNED_BODY_BYTES_MAX)
    return unfit(413, `request body exceeded ${SIGNED_BODY_BYTES_MAX} bytes`);
  return null;
}

const refusal = (status: number, error: string): SenderRefusal => ({ kind: 'refused', answer: refuse(status, error) });
