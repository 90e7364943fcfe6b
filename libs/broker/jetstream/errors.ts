import { Fault, type FaultCode } from '@tidemark/kernel';
import { type ApiError, ErrorCode, NatsError } from 'nats';
import type { PublishOutcome } from '../port.ts';

/** No answer within the given patience, over all attempts. */
export class NoResponse extends Error {}

/** The connection was lost while a request was in flight. */
export class ConnectionLost extends Error {}

/** The server has recorded the id but knows no message with it: the first copy is in flight, or was refused. */
export class IdNotSettled extends Error {
  constructor() {
    super('an earlier copy of this message has no outcome yet');
  }
}

/** Error numbers of the server. */
export const REFUSED = {
  unavailable: 10008,
  consumerNotFound: 10014,
  consumerExists: 10148,
  noMessage: 10037,
  streamNotFound: 10059,
  streamExists: 10058,
  wrongLastSeq: 10071,
  notDeleted: 10057,
  storeFailed: 10077,
  accountFull: 10002,
  streamTooLarge: 10122,
  idInProcess: 10158,
  subjectInProcess: 10164,
} as const;

/**
 * `storeFailed` has several causes, told apart by the text alone: the queue is full, the server is stopping, or its
 * disk fails.
 */
const FULL = /^maximum (bytes|messages|messages per subject) exceeded$/;
const STOPPING = 'store is closed';

const BUSY = new Set<number>([
  10004, 10005, 10007, 10008, 10009, 10010, 10023, 10039, 10076, 10118, 10119, 10194, 10195,
]);
const NO_SPACE = new Set<number>([REFUSED.accountFull, 10023, 10028, 10047]);
const WRONG_TOPOLOGY = new Set<number>([10012, 10039, 10052, 10060, 10065, 10074]);
/** Limits of the account, with what the operator can do. */
const NOT_ALLOWED = new Map<number, string>([
  [10026, 'allow the account a consumer for each queue'],
  [10027, 'allow the account more streams, two for each tenant and partition, and one more'],
  [10113, 'set max_bytes of the stream'],
  [10120, 'give the account limits for streams with that many replicas, or set TIDEMARK_NATS_REPLICAS'],
  [10121, 'allow the account as many, or create the consumer yourself'],
  [10122, 'allow the account larger streams, or give the queue a smaller budget'],
]);
const FIXES = new Map<number, string>([
  ...NOT_ALLOWED,
  [
    10047,
    'a queue reserves its budget, and a tenth more (at least 4 MiB) for dead letters; ' +
      'raise max_file_store of NATS or max_file of the account, or lower the budget, INGEST_QUEUE_BYTES or ' +
      'TIDEMARK_NATS_REPLICAS',
  ],
  [
    10005,
    'each replica needs a server that has joined the cluster and has room; start or restart the missing one, ' +
      'or lower TIDEMARK_NATS_REPLICAS',
  ],
  [10074, 'set TIDEMARK_NATS_REPLICAS=1'],
]);

const WRONG_ACCESS = new Set<string>([
  ErrorCode.AuthorizationViolation,
  ErrorCode.AuthenticationExpired,
  ErrorCode.AccountExpired,
  ErrorCode.BadAuthentication,
  ErrorCode.BadCreds,
  ErrorCode.PermissionsViolation,
  ErrorCode.ServerOptionNotAvailable,
  ErrorCode.InvalidOption,
]);

const NO_RESPONSE_ERRORS = new Set<string>([
  ErrorCode.Timeout,
  ErrorCode.NoResponders,
  ErrorCode.Disconnect,
  ErrorCode.ConnectionClosed,
  ErrorCode.ConnectionDraining,
  ErrorCode.ConnectionRefused,
  ErrorCode.ConnectionTimeout,
  ErrorCode.RequestError,
]);

/**
 * | what failed                                        | fault                          |
 * |----------------------------------------------------|--------------------------------|
 * | no answer, no leader, no quorum, no connection     | `unavailable`, outcome unknown |
 * | rights, limits, names, a misconfigured stream      | `misconfigured`                |
 * | no such queue or consumer                          | `not_found`                    |
 * | budgets reserve more than the server has           | `disk_full`                    |
 * | anything else                                      | `internal`                     |
 */
export function faultOf(thrown: unknown): Fault {
  if (thrown instanceof Fault) return thrown;
  const code = faultCodeOf(thrown);
  const outcome = isTransient(thrown) || code === 'internal' ? 'unknown' : 'not-done';
  return new Fault(code, `broker: ${textOf(thrown)}`, { outcome, cause: thrown });
}

/** Throws the error as a fault. Use it as `.catch(throwFault)`. */
export function throwFault(thrown: unknown): never {
  throw faultOf(thrown);
}

/** Outcome of a publish that was sent `sends` times, the last of which threw. */
export function outcomeOf(thrown: unknown, sends: number): PublishOutcome {
  const detail = textOf(thrown);
  if (isTransient(thrown)) return { kind: 'unavailable', detail };
  if (thrown instanceof Fault) return { kind: thrown.code === 'unavailable' ? 'unavailable' : 'unknown', detail };
  const number = refusalNumber(thrown);
  if (number === undefined) return { kind: 'unknown', detail };
  // An earlier copy without an answer may still be in flight.
  if (number === REFUSED.accountFull || (number === REFUSED.storeFailed && FULL.test(descriptionOf(thrown))))
    return { kind: sends === 1 ? 'full' : 'unavailable', detail };
  return { kind: BUSY.has(number) ? 'unavailable' : 'unknown', detail };
}

/** No answer, or one that decides nothing: the request may have been done. To be sent again, under the same id. */
export function isTransient(thrown: unknown): boolean {
  if ([NoResponse, ConnectionLost, IdNotSettled].some((type) => thrown instanceof type)) return true;
  if (!(thrown instanceof NatsError)) return false;
  return thrown.api_error ? isTransientRefusal(thrown.api_error) : NO_RESPONSE_ERRORS.has(thrown.code);
}

/**
 * A refusal is transient if there is no leader, the server is too busy, or another write of the same id or subject has
 * no outcome yet. Newer servers use new numbers for these, and a leader that steps down sends none: unknown refusals
 * are classified by their status.
 */
function isTransientRefusal({ code, err_code = 0, description }: ApiError): boolean {
  switch (err_code) {
    case REFUSED.unavailable:
    case REFUSED.idInProcess:
    case REFUSED.subjectInProcess:
      return true;
    case REFUSED.storeFailed:
      return description === STOPPING;
    default:
      return code === 429 || (code === 503 && !BUSY.has(err_code));
  }
}

/** Nothing listens on the subject. */
export function isNoResponders(thrown: unknown): boolean {
  return thrown instanceof NatsError && !thrown.api_error && thrown.code === ErrorCode.NoResponders;
}

export function refusalNumber(thrown: unknown): number | undefined {
  return thrown instanceof NatsError ? thrown.api_error?.err_code : undefined;
}

function faultCodeOf(thrown: unknown): FaultCode {
  if (isTransient(thrown) || isNetworkError(thrown)) return 'unavailable';
  if (isCertificateError(thrown)) return 'misconfigured';
  if (!(thrown instanceof NatsError)) return 'internal';
  const number = refusalNumber(thrown);
  if (number === undefined) return WRONG_ACCESS.has(thrown.code) ? 'misconfigured' : 'unavailable';
  if (number === REFUSED.streamNotFound || number === REFUSED.consumerNotFound) return 'not_found';
  if (NO_SPACE.has(number)) return 'disk_full';
  if (WRONG_TOPOLOGY.has(number) || NOT_ALLOWED.has(number)) return 'misconfigured';
  return BUSY.has(number) ? 'unavailable' : 'internal';
}

/** Returns true for the system's errors on connecting: an unknown host, no route to it, or no name server. */
function isNetworkError(thrown: unknown): boolean {
  const { code } = thrown as { readonly code?: unknown };
  return /^(ENOTFOUND|EAI_AGAIN|E(HOST|NET)UNREACH|ECONN(REFUSED|RESET)|ETIMEDOUT)$/.test(String(code));
}

/** A certificate that one side does not trust. */
function isCertificateError(thrown: unknown): boolean {
  const { code = '' } = thrown as { readonly code?: unknown };
  return typeof code === 'string' && /CERT|TLS|SSL|SIGNATURE/.test(code);
}

function textOf(thrown: unknown): string {
  if (!(thrown instanceof NatsError)) return thrown instanceof Error ? thrown.message : String(thrown);
  const number = refusalNumber(thrown);
  const fix = FIXES.get(number ?? 0);
  if (number !== undefined) return `${descriptionOf(thrown)} (${number})${fix === undefined ? '' : `: ${fix}`}`;
  if (thrown.code === ErrorCode.Timeout) return 'timed out waiting for a response';
  if (thrown.code === ErrorCode.NoResponders) return 'no server is ready to respond';
  if (thrown.code === ErrorCode.ServerOptionNotAvailable) return `the server does not offer ${thrown.message}`;
  return thrown.message.toLowerCase().replaceAll('_', ' ');
}

function descriptionOf(thrown: unknown): string {
  return (thrown instanceof NatsError && thrown.api_error?.description) || '';
}
