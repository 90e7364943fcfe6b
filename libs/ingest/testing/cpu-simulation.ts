import { setImmediate } from 'node:timers/promises';
import { WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import { IngestWorld, NDJSON } from './world.ts';

/** The records a second that the CPU can store. */
const CPU_CAPACITY = 2500;

const RECORD_MS = 1000 / CPU_CAPACITY;
const REQUEST_MS = 6 * RECORD_MS;
const CONNECTION_MS = 10 * RECORD_MS;
/** The process gets this share of a core, which makes its capacity low enough to simulate. */
const CPU_SHARE = 0.1;
const KERNEL_BACKLOG = 511;
const IDLE_MS = 10;
const TURNS_PER_PAUSE = 3;
const TIMEOUT_MS = 10_000;

interface Post {
  readonly records: number;
  readonly timeoutMs?: number;
  readonly onAccepted?: () => void;
}

/** The records a second that the CPU can store in posts of this size, on open connections. */
export const capacityFor = (records: number): number => (1000 * records) / (records * RECORD_MS + REQUEST_MS);

/**
 * The real service on an event loop in simulated time. Its stores respond in the next turn, but each record takes CPU
 * time. A turn reads every open connection, and accepts one new one. Senders retry, and obey `Retry-After`.
 */
export class CpuSimulation {
  /** The `Retry-After` of each refusal. */
  readonly refusalsMs: number[] = [];
  /** Otherwise each post comes on a new connection. */
  keepsConnections = false;
  timeouts = 0;
  acceptedRecords = 0;
  #connections = 0;
  #idleConnections = 0;
  #idleMs = 0;
  #pause: Promise<void> | null = null;
  readonly #acceptQueue: (() => Promise<void>)[] = [];
  readonly #readable: (() => Promise<void>)[] = [];
  readonly #turnWaiters: (() => void)[] = [];
  readonly #world: IngestWorld = new IngestWorld({
    pause: async () => {
      for (let turn = 0; turn < TURNS_PER_PAUSE; turn++) await this.#nextTurn();
    },
    loopCounters: {
      acceptedConnections: () => this.#connections,
      cpuMs: () => CPU_SHARE * (this.#world.time.monotonic() - this.#idleMs),
      idleMs: () => this.#idleMs,
    },
    broker: {
      bodyBytesMax: 1e6,
      leaseTerm: async () => 0n,
      leaseOwner: async () => null,
      publish: async () => {
        this.#world.time.advance(RECORD_MS);
        await (this.#pause ?? this.#nextTurn());
        return { kind: 'stored', seq: 1n };
      },
    },
  });

  get hasWarned(): boolean {
    return this.#world.service.load.floodedAtMs > -Infinity;
  }

  send(post: Post): void {
    const { time } = this.#world;
    const responded = new AbortController();
    const retryAfter = (ms: number) => void time.sleep(ms).then(() => this.send(post));
    const isOnOpenConnection = this.#idleConnections > 0;
    let hasLeft = false;
    const serve = async () => {
      const retryAfterMs = await this.#serve(post, isOnOpenConnection, () => hasLeft);
      if (hasLeft) return;
      responded.abort();
      if (retryAfterMs === null) {
        this.acceptedRecords += post.records;
        if (this.keepsConnections) this.#idleConnections++;
        return post.onAccepted?.();
      }
      this.refusalsMs.push(retryAfterMs);
      retryAfter(retryAfterMs);
    };
    void time.sleep(post.timeoutMs ?? TIMEOUT_MS, responded.signal).then(() => {
      if (responded.signal.aborted) return;
      hasLeft = true;
      this.timeouts++;
      retryAfter(1000);
    });
    const connect = (retransmitMs: number): void => {
      if (hasLeft) return;
      if (this.#acceptQueue.length < KERNEL_BACKLOG) this.#acceptQueue.push(serve);
      else void time.sleep(retransmitMs).then(() => connect(2 * retransmitMs));
    };
    if (!isOnOpenConnection) return connect(1000);
    this.#idleConnections--;
    this.#readable.push(serve);
  }

  /** The stores respond to nothing for so long. */
  pause(ms: number): void {
    this.#pause = this.#world.time.sleep(ms).then(() => {
      this.#pause = null;
    });
  }

  /** `share` is a multiple of the capacity for posts of this size. */
  sendAtRate(share: number, secs: number, post: Post): void {
    for (let atMs = 0; atMs < 1000 * secs; atMs += (1000 * post.records) / (share * capacityFor(post.records)))
      void this.#world.time.sleep(atMs).then(() => this.send(post));
  }

  /** Returns the records a second that were accepted while their senders still waited. */
  async run(secs: number): Promise<number> {
    const { time } = this.#world;
    const before = this.acceptedRecords;
    for (const endMs = time.monotonic() + 1000 * secs; time.monotonic() < endMs;) {
      const due = [...this.#readable.splice(0), ...this.#acceptQueue.splice(0, 1), ...this.#turnWaiters.splice(0)];
      if (due.length === 0) {
        time.advance(IDLE_MS);
        this.#idleMs += IDLE_MS;
      }
      for (const resume of due) void resume();
      await setImmediate();
    }
    return (this.acceptedRecords - before) / secs;
  }

  #nextTurn(): Promise<void> {
    return new Promise((resolve) => this.#turnWaiters.push(resolve));
  }

  /** Returns null if the post is accepted, and otherwise its `Retry-After`. */
  async #serve({ records }: Post, isOnOpenConnection: boolean, hasSenderLeft: () => boolean): Promise<number | null> {
    const { load } = this.#world.service;
    if (!isOnOpenConnection) this.#connections++;
    this.#world.time.advance(REQUEST_MS + (isOnOpenConnection ? 0 : CONNECTION_MS));
    if (load.refuses('0', records > WINDOW_RECORDS_MAX, isOnOpenConnection)) return load.scheduleRetryMs();
    const { status } = await this.#world.post('{}\n'.repeat(records), { ...NDJSON, hasSenderLeft });
    if (status !== 200) return load.scheduleRetryMs();
    if (!this.keepsConnections) load.recordServedConnection();
    return null;
  }
}
