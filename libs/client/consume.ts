import { partitionNames } from '@tidemark/wire/partitions';
import { Members } from './response-json.ts';
import { type Page, tailByPolls, type TailOptions } from './pull.ts';
import { RelayClient } from './relay-client.ts';
import {
  type ConnectOptions,
  following,
  type HttpResponse,
  type Request,
  segment,
  Service,
  ServiceError,
} from './service.ts';

export interface ConsumeOptions<Seq = bigint> extends TailOptions {
  /** Creates the consumer at this cursor if there is none at the start. That needs the right `admin`. */
  readonly from?: Seq | 'head' | undefined;
  /** How long after the death of this worker another may take over, 1 to 3600; default 30. */
  readonly leaseSecs?: number;
  /** With `[2, 4]` this is the second of four workers, and takes every fourth partition. Default: all free ones. */
  readonly share?: readonly [nth: number, workers: number];
}

/** `stream` is the one that `page.next` belongs to, which may be a partition. */
type Handler = (page: Page, stream: string) => unknown;

/** Like `connectRelay`, with `consume`. It is an export of its own, so that bundles without it lack its code. */
export const connectConsumer = (options: ConnectOptions): ConsumerClient => new ConsumerClient(options);

export class ConsumerClient extends RelayClient {
  readonly #service: Service;

  constructor(options: ConnectOptions) {
    super(options);
    this.#service = new Service(options);
  }

  /** See {@link consume}. */
  consume(stream: string, name: string, handler: Handler, options: ConsumeOptions = {}): Promise<void> {
    return consume(this.#service, stream, name, handler, options);
  }
}

const LEASE_SECS = 30;
/** A waiting worker asks at least this often, because the holder may release its lease early. */
const CLAIM_MS = 5000;

/**
 * Calls the handler with one page after the other, and commits each when the handler has resolved (CON-2). Waits while
 * another worker has the lease. When `signal` aborts, it commits the current page, releases the lease and resolves.
 * Rejects with what the handler throws, or with a ServiceError. On a split table it has a lease for each stream.
 */
export async function consume(
  service: Service,
  stream: string,
  name: string,
  handler: Handler,
  options: ConsumeOptions,
): Promise<void> {
  const { limit, share: [nth, workers] = [1, 1] } = options;
  // The relay answers with empty pages, so the worker would keep the lease forever and handle nothing.
  if (limit != null && Number(limit) === 0) throw new TypeError('limit must be at least 1');
  if (!(Number.isInteger(nth) && Number.isInteger(workers) && nth >= 1 && nth <= workers))
    throw new TypeError('share must be like [2, 4], for the second of four workers');
  const stop = following(options.signal);
  const runs = new Map<string, Promise<void>>();
  const failures: unknown[] = [];
  const fail = (thrown: unknown): void => {
    failures.push(thrown);
    stop.abort();
  };
  let turn = Promise.resolve();
  const shared: Shared = {
    handler,
    inTurn: (work) => (turn = turn.then(work).catch(fail)),
    onSplit(partitions) {
      for (const [at, partition] of partitionNames(stream, partitions).entries())
        if (at % workers === nth - 1 && !runs.has(partition)) start(partition, undefined);
    },
  };
  let { signal } = stop;
  const start = (partition: string, from: ConsumeOptions['from']): void => {
    // The signals form a chain, because Node warns of more than ten listeners on one.
    signal = following(signal).signal;
    runs.set(partition, consumeStream(service, partition, name, shared, { ...options, from, signal }).catch(fail));
  };
  start(stream, options.from);
  for (const run of runs.values()) await run;
  if (failures.length > 0) throw failures[0];
}

/** What the streams of one call share. */
interface Shared {
  readonly handler: Handler;
  /** Runs one page at a time. It never rejects: a failure ends all streams. */
  inTurn(work: () => Promise<void>): Promise<void>;
  onSplit(partitions: number): void;
}

async function consumeStream(
  service: Service,
  stream: string,
  name: string,
  shared: Shared,
  options: ConsumeOptions,
): Promise<void> {
  const { leaseSecs = LEASE_SECS, signal } = options;
  const path = `/v1/streams/${segment(stream)}/consumers/${segment(name)}`;
  const worker = Array.from(service.world.random.bytes(8), (byte) => byte.toString(16).padStart(2, '0')).join('');
  const claim = jsonRequest('POST', `${path}/claim`, JSON.stringify({ worker, lease_secs: leaseSecs }), signal);
  for (let { from } = options; !signal?.aborted; from = undefined) {
    const claimed = await claimOrCreate(service, claim, path, from).catch((thrown: unknown) => {
      if (hasStatus(thrown, 409) && thrown.partitions) shared.onSplit(thrown.partitions);
      return notYet(service, thrown, signal);
    });
    if (claimed === null) continue;
    const lease = new Lease(service, path, claimed, leaseSecs, signal);
    try {
      while (!lease.ended.aborted) {
        const pages = tailByPolls(service, stream, lease.cursor, { ...options, signal: lease.ended });
        await handlePages(lease, pages, stream, shared).catch((thrown: unknown) => {
          if (!hasStatus(thrown, 409) || !thrown.partitions) throw thrown;
          shared.onSplit(thrown.partitions);
          // The old stream still takes pushes, such as the deletions of its records.
          return service.world.sleeper.sleep(CLAIM_MS, lease.ended);
        });
      }
    } finally {
      await lease.release();
    }
    lease.throwFailure();
  }
}

interface Claimed {
  readonly token: string;
  readonly cursor: bigint;
}

async function claimOrCreate(
  service: Service,
  claim: Request,
  path: string,
  from: ConsumeOptions['from'],
): Promise<Claimed> {
  try {
    return await service.call(claim, ({ body }) => {
      const members = Members.of(body);
      return { token: members.text('lease'), cursor: members.int64('cursor') };
    });
  } catch (thrown) {
    if (from === undefined || !hasStatus(thrown, 404)) throw thrown;
    const body = `{"from":${from === 'head' ? '"head"' : from}}`;
    await service.call(jsonRequest('PUT', path, body, claim.signal), cursorIn);
    return claimOrCreate(service, claim, path, undefined);
  }
}

/** Waits if another worker has the lease. Throws any other failure, unless the caller has aborted. */
async function notYet(service: Service, thrown: unknown, signal: AbortSignal | undefined): Promise<null> {
  if (signal?.aborted) return null;
  if (!hasStatus(thrown, 409) || thrown.retryAfterMs === undefined) throw thrown;
  await service.world.sleeper.sleep(Math.min(thrown.retryAfterMs, CLAIM_MS), signal);
  return null;
}

/** The next page is fetched during a commit, but is handled only after that commit has shown the lease to be ours. */
async function handlePages(lease: Lease, pages: AsyncIterable<Page>, stream: string, shared: Shared): Promise<void> {
  for await (const page of pages) {
    await lease.committed;
    await shared.inTurn(async () => {
      if (lease.ended.aborted) return;
      if (page.ops.length > 0 || page.lostAfter !== undefined) await shared.handler(page, stream);
      lease.commit(page.next);
    });
    if (lease.ended.aborted) return;
  }
}

/** One lease, from its claim to its end. It renews itself, also while the handler runs. */
class Lease {
  /** The last commit. It never rejects: a failure ends the lease. */
  committed: Promise<void> = Promise.resolve();
  readonly #service: Service;
  readonly #path: string;
  readonly #token: string;
  /** Aborts when no further page is wanted. */
  readonly #end: AbortController;
  /** Aborts only at the release: a handler that outlasts the caller's signal still needs its lease. */
  readonly #released = new AbortController();
  #cursor: bigint;
  #failure: { readonly thrown: unknown } | null = null;

  constructor(service: Service, path: string, claimed: Claimed, leaseSecs: number, signal: AbortSignal | undefined) {
    this.#service = service;
    this.#path = `${path}/commit`;
    this.#token = claimed.token;
    this.#cursor = claimed.cursor;
    this.#end = following(signal);
    void this.#renew((1000 * leaseSecs) / 3);
  }

  get cursor(): bigint {
    return this.#cursor;
  }

  get ended(): AbortSignal {
    return this.#end.signal;
  }

  commit(cursor: bigint): void {
    this.#cursor = cursor;
    this.committed = this.#send(undefined);
  }

  /** If the release fails, the lease runs out by itself. */
  async release(): Promise<void> {
    await this.committed;
    this.#released.abort();
    this.#end.abort();
    await this.#service.attempt(this.#request(true, undefined), () => null, false).catch(() => null);
  }

  /** A 409 is not a failure of the worker: it has lost the lease, and claims again. */
  throwFailure(): void {
    if (this.#failure !== null && !hasStatus(this.#failure.thrown, 409)) throw this.#failure.thrown;
  }

  async #renew(everyMs: number): Promise<void> {
    const { signal } = this.#released;
    for (;;) {
      await this.#service.world.sleeper.sleep(everyMs, signal);
      if (signal.aborted || this.#failure !== null) return;
      await this.#send(signal);
    }
  }

  async #send(signal: AbortSignal | undefined): Promise<void> {
    try {
      await this.#service.call(this.#request(false, signal), cursorIn);
    } catch (thrown) {
      if (signal?.aborted) return;
      this.#failure ??= { thrown };
      this.#end.abort();
    }
  }

  #request(release: boolean, signal: AbortSignal | undefined): Request {
    const body = `{"lease":${JSON.stringify(this.#token)},"cursor":${this.#cursor},"release":${release}}`;
    return jsonRequest('POST', this.#path, body, signal);
  }
}

function jsonRequest(method: 'POST' | 'PUT', path: string, body: string, signal: AbortSignal | undefined): Request {
  return { method, path, body, signal, headers: { 'content-type': 'application/json' } };
}

const cursorIn = ({ body }: HttpResponse): bigint => Members.of(body).int64('cursor');

function hasStatus(thrown: unknown, status: number): thrown is ServiceError {
  return thrown instanceof ServiceError && thrown.status === status;
}
