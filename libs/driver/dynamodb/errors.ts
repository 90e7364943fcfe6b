import type { CancellationReason } from '@aws-sdk/client-dynamodb';
import { asFault, Fault, type FaultCode } from '@tidemark/kernel';
import { deniedAction } from '../aws.ts';

const RETRY_AFTER_MS = 1000;

/** How error messages name a table. */
export function tableCalled(name: string): string {
  return `the DynamoDB table "${name}"`;
}

/**
 * The fault behind an error of DynamoDB, the SDK or the network, for a read or an idempotent write. Its message names
 * the table. A request without an answer is `unavailable` too.
 */
export function mapError(thrown: unknown, table: string): Fault {
  return faultOf(thrown, tableCalled(table));
}

/** Like `mapError`, for anything that is not a table. `called` is its name in the message, such as `the stream s`. */
export function faultOf(thrown: unknown, called: string): Fault {
  if (thrown instanceof Fault) return thrown;
  const meaning = meaningOf(thrown);
  if (meaning === null) return asFault(thrown);
  const { code, what } = meaning;
  const original = thrown instanceof Error ? `${thrown.name}: ${thrown.message}`.replaceAll('\n', ' ') : String(thrown);
  return new Fault(code, `${called} ${what} (${original})`, {
    cause: thrown,
    outcome: 'not-done',
    permission: meaning === DENIED ? (deniedAction(original) ?? 'access to DynamoDB') : undefined,
    ...(code === 'unavailable' ? { retryAfterMs: RETRY_AFTER_MS } : {}),
  });
}

/** Like mapError, for a write. Its outcome is `unknown` unless it is certain that no attempt was executed. */
export function mapWriteError(thrown: unknown, table: string): Fault {
  const fault = mapError(thrown, table);
  if (thrown instanceof Fault || isCertain(thrown)) return fault;
  const { code, message, retryAfterMs, permission } = fault;
  const detail = { cause: thrown, permission, ...(retryAfterMs === undefined ? {} : { retryAfterMs }) };
  return new Fault(code, `${message}; the write may be stored`, { ...detail, outcome: 'unknown' });
}

/**
 * What an error says about a write. After `throttled` and `refused` it is certain that this attempt changed nothing.
 */
export type ResponseKind = 'throttled' | 'refused' | 'none';

/** What an error means. `what` completes a sentence that begins with the name of the table. */
export interface Meaning {
  readonly code: FaultCode;
  readonly what: string;
  readonly answer: ResponseKind;
}

const THROTTLED: Meaning = { code: 'unavailable', what: 'is throttled', answer: 'throttled' };
const NOT_FOUND: Meaning = { code: 'misconfigured', what: 'does not exist', answer: 'refused' };
const DENIED: Meaning = { code: 'misconfigured', what: 'denied access', answer: 'refused' };
const BAD_CREDENTIALS: Meaning = {
  code: 'misconfigured',
  what: 'rejected the AWS credentials',
  answer: 'refused',
};
// A running service had credentials before: their source is unavailable for a moment.
const NO_CREDENTIALS: Meaning = {
  code: 'unavailable',
  what: 'cannot be used: no AWS credentials are available now',
  answer: 'refused',
};
const BAD_REQUEST: Meaning = { code: 'internal', what: 'rejected the request', answer: 'refused' };
const SERVER_ERROR: Meaning = { code: 'unavailable', what: 'responded with a server error', answer: 'none' };

export const NO_RESPONSE: Meaning = { code: 'unavailable', what: 'does not respond', answer: 'none' };
export const INVALID: Meaning = {
  code: 'misconfigured',
  what: 'rejected the request as invalid',
  answer: 'refused',
};

/** The meaning of each exception, by its name. */
const MEANINGS: Readonly<Record<string, Meaning>> = {
  ProvisionedThroughputExceededException: THROTTLED,
  ThrottlingException: THROTTLED,
  ThrottledException: THROTTLED,
  Throttling: THROTTLED,
  RequestLimitExceeded: THROTTLED,
  RequestThrottled: THROTTLED,
  RequestThrottledException: THROTTLED,
  TooManyRequestsException: THROTTLED,
  LimitExceededException: THROTTLED,
  BandwidthLimitExceeded: THROTTLED,
  SlowDown: THROTTLED,
  TransactionConflictException: { ...THROTTLED, what: 'is busy with another transaction' },
  NoConnection: { ...THROTTLED, what: 'was not called: all connections are in use' },
  // A global table refuses the write because another region is writing the item.
  ReplicatedWriteConflictException: { ...THROTTLED, what: 'is busy with a write in another region' },
  // The first attempt of the same transaction is still running.
  TransactionInProgressException: { ...NO_RESPONSE, what: 'is still executing an earlier attempt' },
  InternalServerError: SERVER_ERROR,
  ServiceUnavailable: SERVER_ERROR,
  RequestTimeout: NO_RESPONSE,
  RequestTimeoutException: NO_RESPONSE,
  ResourceNotFoundException: NOT_FOUND,
  AccessDeniedException: DENIED,
  UnrecognizedClientException: BAD_CREDENTIALS,
  InvalidSignatureException: BAD_CREDENTIALS,
  IncompleteSignatureException: BAD_CREDENTIALS,
  MissingAuthenticationTokenException: BAD_CREDENTIALS,
  ExpiredTokenException: BAD_CREDENTIALS,
  RequestExpired: BAD_CREDENTIALS,
  RequestTimeTooSkewed: BAD_CREDENTIALS,
  CredentialsProviderError: NO_CREDENTIALS,
  ValidationException: INVALID,
  IdempotentParameterMismatchException: BAD_REQUEST,
  TransactionCanceledException: BAD_REQUEST,
};

/** Returns null if the error does not come from DynamoDB, the SDK or the network. */
export function meaningOf(thrown: unknown): Meaning | null {
  const named = MEANINGS[nameOf(thrown)];
  if (named !== undefined) return named;
  const { $metadata, $fault, code } = (thrown ?? {}) as SdkError;
  const status = $metadata?.httpStatusCode;
  if ($fault === 'server' || (status !== undefined && status >= 500)) return SERVER_ERROR;
  if (status !== undefined && status >= 400) return BAD_REQUEST;
  // Socket errors have a code; an answer that cannot be parsed has metadata only.
  const hasNoResponse = $metadata !== undefined || typeof code === 'string' || /Abort|Timeout/.test(nameOf(thrown));
  return hasNoResponse ? NO_RESPONSE : null;
}

/** The answer to the last attempt of a write. */
export function responseKindOf(thrown: unknown): ResponseKind {
  return meaningOf(thrown)?.answer ?? 'none';
}

/** After these errors the SDK corrects its clock, and signs the next attempt with the right time. */
export const CLOCK_SKEW: ReadonlySet<string> = new Set([
  'InvalidSignatureException',
  'RequestExpired',
  'RequestTimeTooSkewed',
]);

/** Whether the same call may succeed in a moment. */
export function isRetryable(thrown: unknown): boolean {
  const { code, answer: responseKind } = meaningOf(thrown) ?? {};
  return (code === 'unavailable' && responseKind !== 'refused') || CLOCK_SKEW.has(nameOf(thrown));
}

/**
 * Whether it is certain that nothing of the write is stored, now or later. An earlier attempt without an answer may
 * still arrive, whatever the answer to the last one was.
 */
export function isCertain(thrown: unknown): boolean {
  return responseKindOf(thrown) !== 'none' && attemptsOf(thrown) <= 1;
}

/** Why a transaction was cancelled, a reason for each of its actions; empty for any other error. */
export function cancellationReasons(thrown: unknown): readonly CancellationReason[] {
  if (nameOf(thrown) !== 'TransactionCanceledException') return [];
  return (thrown as { readonly CancellationReasons?: readonly CancellationReason[] }).CancellationReasons ?? [];
}

export const THROTTLED_REASONS: ReadonlySet<string> = new Set(['ThrottlingError', 'ProvisionedThroughputExceeded']);

/** After these the same transaction may succeed in a moment. */
export const PASSING_REASONS: ReadonlySet<string> = new Set(['TransactionConflict', ...THROTTLED_REASONS]);

export function nameOf(thrown: unknown): string {
  return thrown instanceof Error ? thrown.name : '';
}

interface SdkError {
  readonly $metadata?: { readonly httpStatusCode?: number; readonly attempts?: number };
  readonly $fault?: string;
  readonly code?: unknown;
}

/** The error, with a note of how many attempts before it got no answer. */
export function withEarlierAttempts(thrown: unknown, lostResponses: number): unknown {
  if (lostResponses > 0 && thrown instanceof Error)
    Object.assign(thrown, { $metadata: { ...(thrown as SdkError).$metadata, attempts: lostResponses + 1 } });
  return thrown;
}

function attemptsOf(thrown: unknown): number {
  return (thrown as SdkError | undefined)?.$metadata?.attempts ?? 1;
}
