import { PutItemCommand } from '@aws-sdk/client-dynamodb';
import { asFault, type Clock, Fault, type Random, type Semaphore } from '@tidemark/kernel';
import { type Claim, duplicateOf, occurrenceAt, type StoredId } from '../index.ts';
import type { ReserveTerms } from '../port.ts';
import { gravestOf } from './calls.ts';
import { type HeldKey, releaseAll, type ReleaseOptions } from './commit.ts';
import {
  claimItem,
  COMMITTED,
  fingerprintIn,
  type Item,
  lapsedClaim,
  occurrenceIn,
  PENDING,
  secondsDown,
  statusOf,
} from './table.ts';

export interface ReserveOptions extends ReleaseOptions {
  readonly breaker: ReserveBreaker;
  /** The slots that the puts of all reserves share. */
  readonly putSlots: Semaphore;
  readonly clock: Clock;
  readonly random: Random;
}

/** A put that was sent, with its answer or its fault. `inTheWay`: the item that failed its condition. */
type Sent =
  | { readonly kind: 'answered'; readonly held: HeldKey; readonly claim: Claim; readonly inTheWay: Item | undefined }
  | { readonly kind: 'failed'; readonly held: HeldKey; readonly fault: Fault };

const TOKEN_BYTES = 16;

/**
 * Sends one conditional put for each id, in parallel. After the first failure no waiting put is sent. Those in flight
 * run to completion; then every put that claimed its key, or may have, is released. A release names the token, so it
 * never affects another caller's claim. A claim that cannot be released stays in flight until its lease ends.
 */
export async function reserveDistinct(
  options: ReserveOptions,
  ids: readonly StoredId[],
  terms: ReserveTerms,
): Promise<readonly Claim[]> {
  const { breaker } = options;
  breaker.assertClosed();
  const sent = await putAll(options, ids, terms);
  const fault = gravestOf(sent.flatMap((attempt) => (attempt.kind === 'failed' ? [attempt.fault] : [])));
  const claims = sent.flatMap((attempt) => (attempt.kind === 'answered' ? [attempt.claim] : []));
  if (fault) breaker.failed(fault);
  else if (sent.length > 0) breaker.answered();
  if (claims.length === ids.length) return claims;
  const mayBeHeld = sent.filter((attempt) => attempt.kind === 'failed' || attempt.claim.status === 'claimed');
  await releaseAll(
    options,
    mayBeHeld.map(({ held }) => held),
  ).catch(() => {});
  // Without a fault, the breaker opened while the puts were waiting.
  throw fault ?? breaker.refusal();
}

/** Returns the results in the order of the ids, without the puts that were not sent. */
async function putAll(options: ReserveOptions, ids: readonly StoredId[], terms: ReserveTerms): Promise<Sent[]> {
  let isOver = false;
  const put = async (id: StoredId): Promise<Sent | null> => {
    if (isOver || options.breaker.isOpen) return null;
    const attempt = await putOne(options, id, terms);
    isOver ||= attempt.kind === 'failed';
    return attempt;
  };
  const all = await Promise.all(ids.map((id) => options.putSlots.run(() => put(id))));
  return all.filter((attempt) => attempt !== null);
}

/**
 * Claims the key if it is free. The holder of a lapsed claim may have published its event. So if the id can stand for
 * another event later, the first put does not replace a lapsed claim; a second one takes it over with its occurrence.
 */
async function putOne(options: ReserveOptions, id: StoredId, { leaseMs, retentionMs }: ReserveTerms): Promise<Sent> {
  const token = Buffer.from(options.random.bytes(TOKEN_BYTES)).toString('hex');
  const nowMs = options.clock.now();
  const put = (occurrence: number, condition: string, values: Item) =>
    putClaim(options, id, { stored: id.stored, token, occurrence }, nowMs + leaseMs, condition, values);
  const now: Item = { ':now': { N: `${secondsDown(nowMs)}` } };
  const next = occurrenceAt(nowMs, retentionMs);
  if (next === 0) return put(0, 'attribute_not_exists(pk) OR ex <= :now', now);
  const free = 'attribute_not_exists(pk) OR (ex <= :now AND st = :committed)';
  const first = await put(next, free, { ...now, ':committed': COMMITTED });
  const lapsed = first.kind === 'answered' ? lapsedClaim(first.inTheWay, nowMs) : null;
  if (lapsed === null) return first;
  const occurrence = nowMs < lapsed.endMs - leaseMs + retentionMs ? lapsed.occurrence : next;
  return put(occurrence, 'tk = :was AND st = :pending', { ':was': lapsed.token, ':pending': PENDING });
}

async function putClaim(
  { calls }: ReserveOptions,
  { key, stored }: StoredId,
  held: HeldKey,
  endMs: number,
  condition: string,
  values: Item,
): Promise<Sent> {
  const { token, occurrence } = held;
  const command = new PutItemCommand({
    TableName: calls.table,
    Item: claimItem(stored, token, endMs, occurrence),
    ConditionExpression: condition,
    ExpressionAttributeValues: values,
    ReturnValuesOnConditionCheckFailure: 'ALL_OLD',
  });
  try {
    const response = await calls.send('put_item', command, 'not-done');
    const inTheWay = response.kind === 'done' ? undefined : response.held;
    const status = response.kind === 'done' ? 'claimed' : statusOf(inTheWay, token);
    const common = { kind: 'answered', held, inTheWay } as const;
    if (status === 'claimed') return { ...common, claim: { status, key, token, occurrence } };
    if (status === 'in_flight') return { ...common, claim: { status, key } };
    return { ...common, claim: duplicateOf(key, occurrenceIn(inTheWay), fingerprintIn(inTheWay)) };
  } catch (thrown) {
    return { kind: 'failed', held, fault: asFault(thrown) };
  }
}

/** One breaker for all reserves of this process. Commits and releases ignore it: they end what reserves began. */
export class ReserveBreaker {
  readonly #clock: Clock;
  readonly #onRefusal: () => void;
  #state: BreakerState = CLOSED;
  #last: Fault | undefined;

  constructor(clock: Clock, onRefusal: () => void) {
    this.#clock = clock;
    this.#onRefusal = onRefusal;
  }

  get isOpen(): boolean {
    return openForMs(this.#state, this.#clock.monotonic()) > 0;
  }

  assertClosed(): void {
    if (this.isOpen) throw this.refusal();
  }

  /** Counts a reserve that was not sent. The fault's cause is the last one that DynamoDB returned. */
  refusal(): Fault {
    this.#onRefusal();
    const retryAfterMs = Math.ceil(openForMs(this.#state, this.#clock.monotonic()));
    const message = 'the dedupe table did not respond to recent reserves, so calls are paused briefly';
    return new Fault('unavailable', message, { retryAfterMs, cause: this.#last });
  }

  failed(fault: Fault): void {
    this.#last = fault;
    this.#state =
      fault.code === 'unavailable' ? afterFailure(this.#state, this.#clock.monotonic()) : afterResponse(this.#state);
  }

  answered(): void {
    this.#state = afterResponse(this.#state);
  }
}

const FAILURES_MAX = 5;
const WINDOW_MS = 1000;
const OPEN_MS = 1000;

/**
 * Keeps reserves away from a table that does not answer. Five `unavailable` reserves in a row within a second open the
 * breaker for a second, in which none is sent. It counts reserves, not their puts: a throttled reserve of many ids
 * means no more than one of few. Any answer ends the row.
 */
export interface BreakerState {
  /** When the last reserves failed in a row, on the monotonic clock. */
  readonly failedAtMs: readonly number[];
  readonly openUntilMs: number;
}

export const CLOSED: BreakerState = { failedAtMs: [], openUntilMs: -Infinity };

export function afterFailure(state: BreakerState, nowMs: number): BreakerState {
  const failedAtMs = [...state.failedAtMs.filter((atMs) => nowMs - atMs <= WINDOW_MS), nowMs];
  if (failedAtMs.length < FAILURES_MAX) return { ...state, failedAtMs };
  return { failedAtMs: [], openUntilMs: nowMs + OPEN_MS };
}

export function afterResponse(state: BreakerState): BreakerState {
  return { ...state, failedAtMs: [] };
}

/** Returns how long the breaker stays open, or 0 if reserves are sent. */
export function openForMs(state: BreakerState, nowMs: number): number {
  return Math.max(0, state.openUntilMs - nowMs);
}
