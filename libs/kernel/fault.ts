/**
 * What went wrong, as a closed set. Expected outcomes (duplicate, queue full, lost round, hole) are values, not faults.
 * `npm run docs` copies the comment of each code to docs/errors.md.
 */
export type FaultCode =
  /** The input is unreadable (JSON, encoding, a parameter), or the store cannot hold this stream id. Correct it. */
  | 'malformed'
  /** The caller may not do this. A retry does not help. */
  | 'denied'
  /** It does not exist. A retry does not help. */
  | 'not_found'
  /** The current state forbids it, such as a cursor above the head. Check the state before you retry. */
  | 'conflict'
  /** Retention has deleted the ops. Continue from a snapshot. */
  | 'gone'
  /** A size limit was exceeded. Send smaller parts. */
  | 'too_large'
  /** The content type or feature is not supported. Use another format. */
  | 'unsupported'
  /** The input is readable, but has the wrong shape, type or value. Correct it. */
  | 'invalid'
  /** Stored data is damaged or not in the expected format. An operator must investigate. */
  | 'corrupt'
  /** A setting, table or permission is wrong. An operator must investigate. */
  | 'misconfigured'
  /** The write may have happened. Send the same request again. */
  | 'unknown_outcome'
  /** A bug in Tidemark. Send the same request again. */
  | 'internal'
  /** A store is unreachable, busy or throttling. Retry after `Retry-After`. */
  | 'unavailable'
  /** A limit of the service is reached. Retry after `Retry-After`. */
  | 'overloaded'
  /** The time ran out. Retry after `Retry-After`. */
  | 'deadline'
  /** There is no disk space for the write. Retry after `Retry-After`. */
  | 'disk_full';

/** What is known about the requested work. Sent as the header `Tidemark-Outcome` (OPS-6). */
export type Outcome = 'not-done' | 'partly' | 'done' | 'unknown';

export interface FaultDetail {
  /** Default: `unknown` for unknown_outcome and internal, else `not-done`. */
  readonly outcome?: Outcome;
  /** When to retry, in milliseconds from now. */
  readonly retryAfterMs?: number;
  /** What `/readyz` says instead of the general text of the code. It names no address, file or user. */
  readonly summary?: string;
  /** The permission that a store has denied, such as `dynamodb:Scan`. Clients see it. Default: that of the cause. */
  readonly permission?: string | undefined;
  readonly cause?: unknown;
}

export class Fault extends Error {
  override readonly name = 'Fault';
  readonly code: FaultCode;
  readonly outcome: Outcome;
  readonly retryAfterMs: number | undefined;
  readonly summary: string | undefined;
  readonly permission: string | undefined;

  constructor(code: FaultCode, message: string, detail: FaultDetail = {}) {
    super(message, detail.cause === undefined ? undefined : { cause: detail.cause });
    this.code = code;
    this.outcome = detail.outcome ?? (code === 'unknown_outcome' || code === 'internal' ? 'unknown' : 'not-done');
    this.retryAfterMs = detail.retryAfterMs;
    this.summary = detail.summary;
    this.permission = detail.permission ?? (detail.cause instanceof Fault ? detail.cause.permission : undefined);
  }
}

/** The fault itself, or `internal` around anything else that was thrown. */
export function asFault(thrown: unknown): Fault {
  if (thrown instanceof Fault) return thrown;
  return new Fault('internal', thrown instanceof Error ? thrown.message : String(thrown), { cause: thrown });
}

/**
 * Whether the input is at fault (`invalid`, `malformed`, `too_large`), not the service: the same input fails again,
 * other input may succeed. It does not say that nothing was stored: that is the fault's `outcome`.
 */
export function isInputFault({ code }: Fault): boolean {
  return code === 'invalid' || code === 'malformed' || code === 'too_large';
}

/** Throws when a fact that the code relies on is false. A failed assertion is a bug, never caused by user input. */
export function assert(fact: unknown, what: string): asserts fact {
  if (!fact) throw new Error(`assertion failed: ${what}`);
}

/** The end of an exhaustive switch: the compiler proves that it is never reached. */
export function unreachable(value: never): never {
  throw new Error(`unreachable: ${String(value)}`);
}
