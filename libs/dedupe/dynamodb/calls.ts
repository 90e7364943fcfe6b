import type { ServiceInputTypes, ServiceOutputTypes } from '@aws-sdk/client-dynamodb';
import {
  responseKindOf,
  CLOCK_SKEW,
  type DynamoClient,
  type DynamoCommand,
  INVALID,
  type Meaning,
  meaningOf,
  nameOf,
  NO_RESPONSE,
  withRetries,
} from '@tidemark/driver/dynamodb';
import { asFault, Fault, type Outcome, type Runtime, type Sleeper, withTimeout } from '@tidemark/kernel';
import type { Item } from './table.ts';

export interface TableCallsOptions extends Runtime {
  readonly client: DynamoClient;
  readonly table: string;
  readonly metrics: DynamodbDedupeMetrics;
  /** The time limit of each attempt, unless `TIMEOUTS_MS_MIN` is higher. */
  readonly timeoutMs: number;
  readonly attemptsMax: number;
}

export type TableResult<Output> =
  | { readonly kind: 'done'; readonly output: Output }
  /** The condition did not hold, because of this item. */
  | { readonly kind: 'condition_failed'; readonly held: Item | undefined };

export type TableOperation =
  | 'put_item'
  | 'delete_item'
  | 'batch_write_item'
  | 'scan'
  | 'describe_table'
  | 'describe_time_to_live';

/**
 * `condition_failed`: the id is claimed or committed, or the claim to release is gone. That is a normal answer, as `ok`
 * is.
 */
export type RequestOutcome = 'ok' | 'condition_failed' | 'unavailable' | 'error';

/** What this store counts, for a service to publish. */
export interface DynamodbDedupeMetrics {
  /** A call has ended, with all its attempts. */
  request(operation: TableOperation, outcome: RequestOutcome, tookMs: number): void;
  /** Items of a commit that the table returned as unprocessed. */
  unprocessed(items: number): void;
  /** The breaker refused a reserve, which was not sent. */
  shortCircuit(): void;
  /** An id of this table was too long to be stored as it is, and is stored as a hash. */
  hashedId(table: string): void;
}

const BACKOFF_BASE_MS = 25;
/**
 * The lowest time limits of the first three attempts. The table executes abandoned attempts too, so equal limits would
 * only multiply the writes of a slow table. The third outlasts a pause of three seconds, for senders that never retry.
 */
const TIMEOUTS_MS_MIN = [0, 1000, 4000];

/**
 * Calls to one table. Passing errors (throttling, a lost connection, a late answer) are retried after a jittered wait;
 * all waits together take at most half of one timeout. A retry is safe even if the first attempt still arrives, because
 * a claim is recognised by its token. The fault's cause is the last error that the table returned.
 */
export class TableCalls {
  readonly table: string;
  readonly #options: TableCallsOptions;

  constructor(options: TableCallsOptions) {
    this.table = options.table;
    this.#options = options;
  }

  /** `outcome`: that of the fault, since a call without an answer may have been executed. */
  async send<Input extends ServiceInputTypes, Output extends ServiceOutputTypes>(
    operation: TableOperation,
    command: DynamoCommand<Input, Output>,
    outcome: Outcome,
  ): Promise<TableResult<Output>> {
    const { clock, metrics } = this.#options;
    const startMs = clock.monotonic();
    const ended = (how: RequestOutcome) => metrics.request(operation, how, clock.monotonic() - startMs);
    try {
      const response = await this.#attempts(command);
      ended(response.kind === 'done' ? 'ok' : response.kind);
      return response;
    } catch (thrown) {
      const fault = mapError(thrown, this.table, outcome);
      ended(fault.code === 'unavailable' ? 'unavailable' : 'error');
      throw fault;
    }
  }

  async #attempts<Input extends ServiceInputTypes, Output extends ServiceOutputTypes>(
    command: DynamoCommand<Input, Output>,
  ): Promise<TableResult<Output>> {
    const { client, sleeper, random, timeoutMs, attemptsMax } = this.#options;
    const backoff = { baseMs: BACKOFF_BASE_MS, ceilingMs: timeoutMs / (2 * (attemptsMax - 1)) };
    const rules = { sleeper, random, attemptsMax, backoff, isRetryable };
    let lastError: unknown;
    const attempt = async (late: AbortSignal): Promise<TableResult<Output>> => {
      try {
        return { kind: 'done', output: await client.send(command, { abortSignal: late }) };
      } catch (thrown) {
        if (nameOf(thrown) === 'ConditionalCheckFailedException')
          return { kind: 'condition_failed', held: (thrown as { readonly Item?: Item }).Item };
        if (!late.aborted) lastError = thrown;
        throw thrown;
      }
    };
    let attempts = 0;
    const attemptInTime = () => {
      const timeoutMsMin = TIMEOUTS_MS_MIN[attempts] ?? 0;
      attempts++;
      return withinTimeout(sleeper, Math.max(timeoutMs, timeoutMsMin), attempt);
    };
    try {
      return await withRetries(rules, undefined, attemptInTime);
    } catch (thrown) {
      throw thrown instanceof DeadlinePassed ? (lastError ?? thrown) : thrown;
    }
  }
}

class DeadlinePassed extends Error {
  override readonly name = 'DeadlinePassed';
}

/** Rejects after `ms`, even if the work ignores its signal. */
async function withinTimeout<T extends object>(
  sleeper: Sleeper,
  ms: number,
  work: (late: AbortSignal) => Promise<T>,
): Promise<T> {
  const late = new AbortController();
  const result = await withTimeout(sleeper, ms, work(late.signal));
  if (result !== null) return result;
  late.abort();
  throw new DeadlinePassed(`no response within ${ms} ms`);
}

/**
 * The fault behind an error of DynamoDB, the SDK or the network. It names the table and the exception; the original
 * message, which contains addresses and accounts, is in the cause. `unavailable` exactly when the same call may succeed
 * later.
 */
export function mapError(thrown: unknown, table: string, outcome: Outcome): Fault {
  if (thrown instanceof Fault) return thrown;
  const meaning = meaningHere(thrown);
  if (meaning === null) return asFault(thrown);
  return new Fault(meaning.code, `the dedupe table "${table}" ${meaning.what} (${labelOf(thrown)})`, {
    cause: thrown,
    outcome,
  });
}

/** Whether the call may be repeated at once. */
export function isRetryable(thrown: unknown): boolean {
  return meaningHere(thrown)?.code === 'unavailable' || CLOCK_SKEW.has(nameOf(thrown));
}

/** Whether `TableCalls.send` failed because the table is throttled. */
export function isThrottled(thrown: unknown): boolean {
  return responseKindOf(asFault(thrown).cause) === 'throttled';
}

/** Whether `TableCalls.send` failed because none of its attempts got a response in time. */
export function isTimedOut(thrown: unknown): boolean {
  return asFault(thrown).cause instanceof DeadlinePassed;
}

/** Every correct table accepts these calls, so a rejected one means that the table is another one than expected. */
function meaningHere(thrown: unknown): Meaning | null {
  if (nameOf(thrown) === 'DeadlinePassed') return NO_RESPONSE;
  const meaning = meaningOf(thrown);
  return meaning?.code === 'internal' ? INVALID : meaning;
}

function labelOf(thrown: unknown): string {
  const { code } = thrown as { readonly code?: unknown };
  return typeof code === 'string' ? code : nameOf(thrown);
}

/** The first fault that a retry cannot solve; if there is none, the first fault. */
export function gravestOf(faults: readonly Fault[]): Fault | undefined {
  return faults.find(({ code }) => code !== 'unavailable') ?? faults[0];
}

/** Throws the gravest of the faults, if there are any. Its cause has the others. */
export function throwJoined(faults: readonly Fault[]): void {
  const gravest = gravestOf(faults);
  if (gravest === undefined) return;
  if (faults.length === 1) throw gravest;
  const { code, message, outcome } = gravest;
  throw new Fault(code, message, { outcome, cause: new AggregateError(faults, `${faults.length} calls failed`) });
}
