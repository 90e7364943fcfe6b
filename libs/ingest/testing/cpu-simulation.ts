import { setImmediate } from 'node:timers/promises';
import { WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import { IngestWorld, NDJSON } from './world.ts';

/** The records a second that the CPU can store. */
export const CPU_CAPACITY = 2500;

const RECORD_MS = 1000 / CPU_CAPACITY;
const CONNECTION_MS = 16 * RECORD_MS;
const IDLE_MS = 10;
const TURNS_PER_PAUSE = 3;
const TIMEOUT_MS = 10_000;

interface Post {
  readonly records: number;
  readonly timeoutMs?: number;
  readonly onAccepted?: () => void;
}

/**
 * The real service on an event loop in simulated time. Its stores respond in the next turn, but each record takes CPU
 * time. Each post comes on a new connection, and a turn accepts one of those. Senders retry, and obey `Retry-After`.
 */
export class CpuSimulation {
  /** The `Retry-After` of each refusal. */
  readonly refusalsMs: number[] = [];
  timeouts = 0;
  acceptedRecords = 0;
  #connections = 0;
  readonly #acceptQueue: (() => Promise<void>)[] = [];
  readonly #turnWaiters: (() => void)[] = [];
  readonly #world = new IngestWorld({
    pause: async () => {
      for (let turn = 0; turn < TURNS_PER_PAUSE; turn++) await this.#nextTurn();
    },
    acceptedConnections: () => this.#connections,
    broker: {
      bodyBytesMax: 1e6,
      leaseTerm: async () => 0n,
      leaseOwner: async () => null,
      publish: async () => {
        this.#world.time.advance(RECORD_MS);
        await this.#nextTurn();
        return { kind: 'stored', seq: 1n };
      },
    },
  });

  send(post: Post): void {
    const { time } = this.#world;
    const responded = new AbortController();
    const retryAfter = (ms: number) => void time.sleep(ms).then(() => this.send(post));
    let hasLeft = false;
    void time.sleep(post.timeoutMs ?? TIMEOUT_MS, responded.signal).then(() => {
      if (responded.signal.aborted) return;
      hasLeft = true;
      this.timeouts++;
      retryAfter(1000);
    });
    this.#acceptQueue.push(async () => {
      const retryAfterMs = await this.#serve(post.records);
      if (hasLeft) return;
      responded.abort();
      if (retryAfterMs === null) {
        this.acceptedRecords += post.records;
        return post.onAccepted?.();
      }
      this.refusalsMs.push(retryAfterMs);
      retryAfter(retryAfterMs);
    });
  }

  sendAtRate(recordsPerSec: number, secs: number, records: number): void {
    for (let atMs = 0; atMs < 1000 * secs; atMs += (1000 * records) / recordsPerSec)
      void this.#world.time.sleep(atMs).then(() => this.send({ records }));
  }

  /** Returns the records a second that were accepted while their senders still waited. */
  async run(secs: number): Promise<number> {
    const { time } = this.#world;
    const before = this.acceptedRecords;
    for (const endMs = time.monotonic() + 1000 * secs; time.monotonic() < endMs;) {
      const waiters = this.#turnWaiters.splice(0);
      const serve = this.#acceptQueue.shift();
      if (serve === undefined && waiters.length === 0) time.advance(IDLE_MS);
      void serve?.();
      for (const resume of waiters) resume();
      await setImmediate();
    }
    return (this.acceptedRecords - before) / secs;
  }

  #nextTurn(): Promise<void> {
    return new Promise((resolve) => this.#turnWaiters.push(resolve));
  }

  /** Returns null if the post is accepted, and otherwise its `Retry-After`. */
  async #serve(records: number): Promise<number | null> {
    const { load } = this.#world.service;
    this.#connections++;
    this.#world.time.advance(CONNECTION_MS);
    if (load.refuses('0', records > WINDOW_RECORDS_MAX)) return load.scheduleRetryMs();
    const { status } = await this.#world.post('{}\n'.repeat(records), NDJSON);
    return status === 200 ? null : load.scheduleRetryMs();
  }
}
