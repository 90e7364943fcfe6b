import { Fault, type Random } from '@tidemark/kernel';

export interface ConsumerKey {
  readonly stream: string;
  readonly name: string;
}

/** A named cursor on one stream, with a lease. */
export interface Consumer extends ConsumerKey {
  /**
   * The version for compare-and-set. It is random, so that a row which was removed or restored never matches by
   * accident.
   */
  readonly version: string;
  /** The name of the caller that may claim the consumer. If it is null, any caller that may read the stream can. */
  readonly owner: string | null;
  /** The ops up to here are done. */
  readonly cursor: bigint;
  /** When it was created, or its cursor last changed. */
  readonly movedAtMs: number;
  readonly lease: ConsumerLease | null;
  /** Null if workers claim the consumer. Otherwise it is a webhook, which relays run. */
  readonly webhook: WebhookState | null;
}

/** It counts for as long as its token is in the row. Its end only decides when another may take over. */
export interface ConsumerLease {
  readonly token: string;
  /** A random id of the process that holds it. */
  readonly worker: string;
  /** See {@link leaseEndMs}. */
  readonly untilMs: number;
  /** How long a commit renews the lease for. Only the lease of a worker has this. */
  readonly termMs?: number;
}

export interface WebhookState {
  /** Random, and new after each move. Part of the id of each batch. */
  readonly generation: string;
  /** The last seq of the batch that follows the cursor, once that batch may have been sent. */
  readonly sending: bigint | null;
  /** The parked batches, in ascending order. */
  readonly parked: readonly ParkedBatch[];
  /** Null if the last attempt has not failed. */
  readonly failure: DeliveryFailure | null;
  readonly filter?: FilterState | null;
}

/** What the events have shown about the `where` with this digest. */
export interface FilterState {
  readonly digest: string;
  /** A field for whose lack events above `after` were skipped. Null once an event has had all fields. */
  readonly missing: { readonly field: string; readonly after: bigint } | null;
}

/** The ops above `after`, up to `last`, which the receiver has refused. Operators name it by `last`. */
export interface ParkedBatch {
  readonly after: bigint;
  readonly last: bigint;
  /** The batch's `webhook-id`. */
  readonly id: string;
  /** The receiver's HTTP status, or 0 if it gave no response. */
  readonly status: number;
  readonly atMs: number;
  /** An operator has asked for it to be sent once more. */
  readonly wantsRetry: boolean;
  /** Only for a resend: why its last attempt made no request. */
  readonly unsent?: string | undefined;
}

export interface DeliveryFailure {
  readonly atMs: number;
  /** The reason that operators see. It never holds a secret or a response body. */
  readonly reason: string;
  /** Failed attempts in a row. */
  readonly attempts: number;
}

export interface ConsumerPage {
  readonly consumers: readonly Consumer[];
  /** Where the next page begins, or null if this is the last. */
  readonly next: string | null;
}

/** Consumers on a page of {@link ConsumerStore.list} at most. */
export const CONSUMER_PAGE_MAX = 1000;

/**
 * The consumers of a log, in the store of that log. Reads are strongly consistent, writes are durable, and neither
 * waits for the lock of a stream. Throws the same faults as OpStore.
 */
export interface ConsumerStore {
  get(stream: string, name: string): Promise<Consumer | null>;
  /** Returns all consumers of the stream in the order of their names, with one statement. */
  ofStream(stream: string): Promise<readonly Consumer[]>;
  /**
   * Lists the consumers of all streams, those of one stream together, from an earlier `next` or, with null, from the
   * start. It takes one statement, and on DynamoDB one more for each 100. A page that is not the last may be short or
   * empty. Throws `invalid` if `after` was never a `next`.
   */
  list(after: string | null, limit: number): Promise<ConsumerPage>;
  /**
   * Stores the row, which has a new version, if the stored row has the version `replaces`, or if that is null and there
   * is no row. After false, read the row and decide again. False may also follow an attempt that stored the row but
   * whose response was lost.
   */
  save(consumer: Consumer, replaces: string | null): Promise<boolean>;
  /** Removes the row if it still has this version. False as for `save`. */
  remove(consumer: Consumer): Promise<boolean>;

  /**
   * Extends all leases of a relay with one write, however many they are; a time in the past ends them. Forgets the
   * relays whose time lies before `forgetBeforeMs`.
   */
  renewRelay(worker: string, untilMs: number, forgetBeforeMs: number): Promise<void>;
  /** The last `untilMs` of each relay. One statement. */
  relays(): Promise<ReadonlyMap<string, number>>;
}

/**
 * Returns when another worker may take over. The lease of a webhook lasts for as long as its relay is renewed, or 0 if
 * it has none.
 */
export function leaseEndMs({ lease, webhook }: Consumer, relays: ReadonlyMap<string, number>): number {
  if (lease === null) return 0;
  return (webhook === null ? undefined : relays.get(lease.worker)) ?? lease.untilMs;
}

/** The parked batches that an erasure has left. `erasedThrough`: the head of the stream at its last erasure. */
export function unerasedBatches({ webhook }: Consumer, erasedThrough: bigint): readonly ParkedBatch[] {
  return webhook?.parked.filter(({ last }) => last > erasedThrough) ?? [];
}

/** Yields the consumers of all streams, read a page at a time. */
export async function* allConsumers(store: Pick<ConsumerStore, 'list'>): AsyncGenerator<Consumer> {
  let after: string | null = null;
  do {
    const page = await store.list(after, CONSUMER_PAGE_MAX);
    yield* page.consumers;
    after = page.next;
  } while (after !== null);
}

/** Returns a random token for use as a version, lease token, generation or worker name. */
export function randomToken(random: Random): string {
  return Buffer.from(random.bytes(16)).toString('hex');
}

const CONFLICTS_MAX = 100;

/**
 * Saves the changes that `decide` returns, if any, and returns the row as it is then, or null if there is none. Decides
 * again when another process was faster, so `decide` may also meet its own changes.
 */
export async function changeConsumer(
  { consumers, random }: { readonly consumers: ConsumerStore; readonly random: Random },
  { stream, name }: ConsumerKey,
  decide: (consumer: Consumer) => Partial<Consumer> | null | Promise<Partial<Consumer> | null>,
): Promise<Consumer | null> {
  for (let conflicts = 0; conflicts < CONFLICTS_MAX; conflicts++) {
    const stored = await consumers.get(stream, name);
    const changes = stored && (await decide(stored));
    if (stored === null || changes === null) return stored;
    const next = { ...stored, ...changes, version: randomToken(random) };
    if (await consumers.save(next, stored.version)) return next;
  }
  throw new Fault('unavailable', `other processes changed the consumer ${CONFLICTS_MAX} times in a row: try again`);
}

/** The `next` of a page that ends with this key. It is safe in a URL. */
export function pageToken({ stream, name }: ConsumerKey): string {
  return Buffer.from(`${name}/${stream}`).toString('base64url');
}

/** Throws `invalid`. */
export function keyOfToken(token: string): ConsumerKey {
  const text = Buffer.from(token, 'base64url').toString();
  const slash = text.indexOf('/');
  const key = { name: text.slice(0, slash), stream: text.slice(slash + 1) };
  if (slash > 0 && pageToken(key) === token) return key;
  throw new Fault('invalid', '"after" must be the "next" of the previous page');
}
