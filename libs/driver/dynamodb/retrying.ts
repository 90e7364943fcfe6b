import { backoffMs, type BackoffShape, type Random, type Sleeper } from '@tidemark/kernel';
import type { DynamoClient } from './client.ts';
import {
  withEarlierAttempts,
  responseKindOf,
  cancellationReasons,
  isCertain,
  PASSING_REASONS,
  THROTTLED_REASONS,
} from './errors.ts';

export interface Waits {
  readonly sleeper: Sleeper;
  readonly random: Random;
}

const BACKOFF: BackoffShape = { baseMs: 50, ceilingMs: 1000 };
/** About a minute. */
const ATTEMPTS_MAX = 100;

const retryingClients = new WeakSet<DynamoClient>();

/**
 * A client for bulk work. It retries a call that was throttled or met another transaction, so the work before that call
 * is not paid for again. It gives up only after `attemptsMax` attempts during which DynamoDB served none of this
 * client's calls: parallel calls compete for one key, and any of them may lose for long.
 *
 * The rounds of an append, which pass `mayArrive`, are not retried: they must end in time, and have their own backoff.
 * A client that already retries is returned as it is.
 */
export function retryingClient(client: DynamoClient, waits: Waits, attemptsMax = ATTEMPTS_MAX): DynamoClient {
  if (retryingClients.has(client)) return client;
  let served = 0;
  const retrying: DynamoClient = {
    async send(command, options) {
      if (options?.mayArrive) return client.send(command, options);
      for (let attempt = 0, fruitless = 0, lostResponses = 0, seen = served; ; attempt++) {
        try {
          const output = await client.send(command, options);
          served++;
          return output;
        } catch (thrown) {
          const busy = asBusy(thrown);
          if (busy === null && responseKindOf(thrown) === 'refused') served++;
          if (busy === null) throw withEarlierAttempts(thrown, lostResponses);
          if (!isCertain(thrown)) lostResponses++;
          fruitless = served === seen ? fruitless + 1 : 0;
          seen = served;
          if (fruitless >= attemptsMax || options?.abortSignal?.aborted) throw withEarlierAttempts(busy, lostResponses);
        }
        await waits.sleeper.sleep(backoffMs(attempt, BACKOFF, waits.random), options?.abortSignal);
      }
    },
  };
  retryingClients.add(retrying);
  return retrying;
}

/** Null unless waiting can help. A cancelled transaction becomes the error that a single write would have got. */
function asBusy(thrown: unknown): unknown {
  if (responseKindOf(thrown) === 'throttled') return thrown;
  const codes = cancellationReasons(thrown).flatMap(({ Code = 'None' }) => (Code === 'None' ? [] : Code));
  if (codes.length === 0 || !codes.every((code) => PASSING_REASONS.has(code))) return null;
  const isThrottled = codes.some((code) => THROTTLED_REASONS.has(code));
  const name = isThrottled ? 'ThrottlingException' : 'TransactionConflictException';
  return Object.assign(new Error('the transaction was cancelled', { cause: thrown }), { name });
}
