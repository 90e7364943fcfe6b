import { BatchWriteItemCommand, DeleteItemCommand, PutItemCommand } from '@aws-sdk/client-dynamodb';
import { asFault, backoffMs, type Clock, Fault, type Random, type Semaphore, type Sleeper } from '@tidemark/kernel';
import { type DynamodbDedupeMetrics, isThrottled, isTimedOut, type TableCalls, throwJoined } from './calls.ts';
import { claimItem, type Item, PENDING, secondsDown, tokenValue } from './table.ts';

export interface ReleaseOptions {
  readonly calls: TableCalls;
  readonly clock: Clock;
  /** The slots for commits and releases, which never wait behind the puts of reserves. */
  readonly settleSlots: Semaphore;
}

export interface CommitOptions extends ReleaseOptions {
  readonly sleeper: Sleeper;
  readonly random: Random;
  readonly metrics: DynamodbDedupeMetrics;
}

/** Items of one BatchWriteItem. */
const CHUNK_ITEMS = 25;
const ATTEMPTS_MAX = 8;
/** A call that times out takes over 5 seconds, and a commit should end within the lease of its claims. */
const TIMEOUTS_MAX = 2;
export const BACKOFF = { baseMs: 25, ceilingMs: 200 };

/**
 * Overwrites whatever is stored under the keys, each of which comes once. Every chunk is attempted, even after another
 * one failed: all events are published already. After a fault some of the items are written; repeating the same call
 * writes the rest. Attempts beyond the default are made only while the table throttles.
 */
export async function commitAll(
  options: CommitOptions,
  items: readonly Item[],
  attemptsMax = ATTEMPTS_MAX,
): Promise<void> {
  const faults: Fault[] = [];
  const commits = chunksOf(items).map((chunk) =>
    commitChunk(options, chunk, attemptsMax).catch((thrown: unknown) => void faults.push(asFault(thrown))),
  );
  await Promise.all(commits);
  throwJoined(faults);
}

/** Repeats until nothing is left. After a passing error the whole rest is sent again. */
async function commitChunk(options: CommitOptions, chunk: readonly Item[], attemptsMax: number): Promise<void> {
  const { calls, settleSlots, sleeper, random } = options;
  let left = chunk;
  let cause: unknown;
  let attempt = 0;
  let failures = 0;
  let timeouts = 0;
  for (; attempt < attemptsMax && failures < ATTEMPTS_MAX && timeouts < TIMEOUTS_MAX; attempt++) {
    if (attempt > 0) await sleeper.sleep(backoffMs(attempt - 1, BACKOFF, random));
    try {
      left = await settleSlots.run(() => writeBatch(options, left));
      cause = undefined;
    } catch (thrown) {
      if (asFault(thrown).code !== 'unavailable') throw thrown;
      if (!isThrottled(thrown)) failures++;
      if (isTimedOut(thrown)) timeouts++;
      cause = thrown;
    }
    if (left.length === 0) return;
  }
  const what = `did not write ${left.length} ids of a commit in ${attempt} attempts`;
  throw new Fault('unavailable', `the dedupe table "${calls.table}" ${what}`, { outcome: 'unknown', cause });
}

/** Returns the unprocessed items. */
async function writeBatch({ calls, metrics }: CommitOptions, items: readonly Item[]): Promise<readonly Item[]> {
  const RequestItems = { [calls.table]: items.map((Item) => ({ PutRequest: { Item } })) };
  const response = await calls.send('batch_write_item', new BatchWriteItemCommand({ RequestItems }), 'unknown');
  const unprocessed = response.kind === 'done' ? (response.output.UnprocessedItems?.[calls.table] ?? []) : [];
  if (unprocessed.length > 0) metrics.unprocessed(unprocessed.length);
  return unprocessed.map(({ PutRequest }) => PutRequest!.Item!);
}

function chunksOf(items: readonly Item[]): Item[][] {
  const chunks = Math.ceil(items.length / CHUNK_ITEMS);
  return Array.from({ length: chunks }, (_, i) => items.slice(i * CHUNK_ITEMS, (i + 1) * CHUNK_ITEMS));
}

/** A key that may be held under this token. */
export interface HeldKey {
  readonly stored: string;
  readonly token: string;
  /** The occurrence is 0 if the id has no other event. */
  readonly occurrence: number;
}

/** Releases each key that is still owned and pending. Every one is attempted, even after another one failed. */
export async function releaseAll(
  { calls, clock, settleSlots }: ReleaseOptions,
  all: readonly HeldKey[],
): Promise<void> {
  const faults: Fault[] = [];
  const releases = all.map((held) =>
    settleSlots.run(() => releaseOne(calls, clock, held)).catch((thrown: unknown) => void faults.push(asFault(thrown))),
  );
  await Promise.all(releases);
  throwJoined(faults);
}

/**
 * If the condition fails, the claim is no longer the caller's, and nothing has to be done. A claim with an occurrence
 * is not deleted but only ended: its previous holder may have published the event, and the next claim must stand for
 * the same event.
 */
async function releaseOne(calls: TableCalls, clock: Clock, { stored, token, occurrence }: HeldKey): Promise<void> {
  const own = {
    TableName: calls.table,
    ConditionExpression: 'tk = :tk AND st = :pending',
    ExpressionAttributeValues: { ':tk': tokenValue(token), ':pending': PENDING },
  };
  if (occurrence === 0) {
    await calls.send('delete_item', new DeleteItemCommand({ ...own, Key: { pk: { S: stored } } }), 'unknown');
  } else {
    const ended = claimItem(stored, token, 1000 * secondsDown(clock.now()), occurrence);
    await calls.send('put_item', new PutItemCommand({ ...own, Item: ended }), 'unknown');
  }
}
