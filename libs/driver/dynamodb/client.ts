import type {
  $Command,
  DynamoDBClientResolvedConfig,
  ServiceInputTypes,
  ServiceOutputTypes,
} from '@aws-sdk/client-dynamodb';
import { backoffMs, type BackoffShape, type Random, type Sleeper, WOKEN } from '@tidemark/kernel';
import { withEarlierAttempts, responseKindOf, isRetryable } from './errors.ts';

/**
 * What adapters use of the SDK's DynamoDBClient. Errors are judged by `name`, `code`, `$fault`, `$metadata` and
 * CancellationReasons alone, so a simulator or stand-in can take its place.
 */
export interface DynamoClient {
  send<Input extends ServiceInputTypes, Output extends ServiceOutputTypes>(
    command: DynamoCommand<Input, Output>,
    options?: SendOptions,
  ): Promise<Output>;
}

export type DynamoCommand<Input extends ServiceInputTypes, Output extends ServiceOutputTypes> = $Command<
  Input,
  Output,
  DynamoDBClientResolvedConfig,
  ServiceInputTypes,
  ServiceOutputTypes
>;

export interface SendOptions {
  readonly abortSignal?: AbortSignal;
  /**
   * Called whenever it changes whether DynamoDB may still execute what was sent of the call. Until the first call it
   * may.
   */
  readonly mayArrive?: (may: boolean) => void;
}

/** The time limit of one attempt. */
export const ATTEMPT_MS_MAX = 5000;
/** The time limit of a call with all its attempts. */
export const OPERATION_MS_MAX = 15_000;

const ATTEMPTS_MAX = 3;
const BACKOFF = { baseMs: 100, ceilingMs: 1000 };

/** Options of a call that the SDK passes through to its handler. */
export interface SendingOptions {
  readonly abortSignal?: AbortSignal;
  /** Called with `false` when the call begins to wait for a connection, and with `true` when it is sent. */
  readonly sending?: (isSent: boolean) => void;
}

export interface CommandSender {
  send(command: unknown, options: SendingOptions): Promise<unknown>;
}

/**
 * Repeats a call up to twice when it was throttled or got no answer. The SDK's own retries would hide which of the two
 * happened. After OPERATION_MS_MAX the call is aborted; a write may have been executed then.
 */
export function boundedClient<Client>(client: Client, sleeper: Sleeper, random: Random): Client {
  const rules: RetryRules = { sleeper, random, attemptsMax: ATTEMPTS_MAX, backoff: BACKOFF, isRetryable };
  const bounded = {
    async send(command: unknown, { abortSignal, mayArrive }: SendOptions = {}): Promise<unknown> {
      const [late, ended] = [new AbortController(), new AbortController()];
      void sleeper.sleep(OPERATION_MS_MAX, ended.signal).then(() => {
        if (!ended.signal.aborted) late.abort();
      });
      const either = abortSignal === undefined ? late.signal : AbortSignal.any([abortSignal, late.signal]);
      try {
        return await repeated(command, either, mayArrive);
      } finally {
        ended.abort(WOKEN);
      }
    },
  };

  function repeated(command: unknown, abortSignal: AbortSignal, mayArrive?: (may: boolean) => void): Promise<unknown> {
    let lostResponses = 0;
    const sending = (isSent: boolean): void => mayArrive?.(isSent || lostResponses > 0);
    return withRetries(rules, abortSignal, async () => {
      try {
        return await (client as CommandSender).send(command, { abortSignal, sending });
      } catch (thrown) {
        const error = withEarlierAttempts(thrown, lostResponses);
        if (responseKindOf(thrown) === 'none') lostResponses++;
        else sending(false);
        throw error;
      }
    });
  }

  return bounded as Client;
}

export interface RetryRules {
  readonly sleeper: Sleeper;
  readonly random: Random;
  readonly attemptsMax: number;
  readonly backoff: BackoffShape;
  /** Whether the same call may succeed in a moment. */
  isRetryable(thrown: unknown): boolean;
}

/** Repeats a call after a passing error. Rejects with the last error when attempts run out or the signal aborts. */
export async function withRetries<T>(
  rules: RetryRules,
  signal: AbortSignal | undefined,
  call: () => Promise<T>,
): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await call();
    } catch (thrown) {
      if (attempt >= rules.attemptsMax || !rules.isRetryable(thrown) || signal?.aborted) throw thrown;
      await rules.sleeper.sleep(backoffMs(attempt - 1, rules.backoff, rules.random), signal);
      if (signal?.aborted) throw thrown;
    }
  }
}
