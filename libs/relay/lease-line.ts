import { QUEUE_LEASE_MS } from '@tidemark/broker';
import type { Clock } from '@tidemark/kernel';

/** Requests for leases that may be under way at once, unless the broker is slow. */
const REQUESTS_MAX = 8;
const SLOW_MS = 250;
/** Beyond this response time there is a pause between requests, which grows with the square of that time. */
const PAUSE_FROM_MS = 500;

/**
 * The queues that wait to be leased, in the order of their arrival.
 *
 * On Postgres, a renewal waits for a connection behind the statements of all other terms. If hundreds of terms began at
 * once, every lease would lapse before its first append. A request for a lease waits in the same place, so its response
 * time shows whether there is room for more terms.
 *
 * Only the start of terms is limited, and not their number. So streams that fail or wait for the log keep no queue out,
 * and any number of partitions are written at once while the broker keeps up.
 */
export class LeaseLine {
  readonly #clock: Clock;
  /** When each queue was last added. */
  readonly #addedAtMs = new Map<string, number>();
  #requests = 0;
  #requestedAtMs = -Infinity;
  #responseMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The number of queues that wait because the broker is slow. */
  get delayed(): number {
    return this.#responseMs >= SLOW_MS ? this.#addedAtMs.size : 0;
  }

  /** A queue that waits already keeps its position. */
  add(queueName: string): void {
    this.#addedAtMs.set(queueName, this.#clock.monotonic());
  }

  /** Removes the queues that were not `free` at that time, unless they have been added since. */
  retain(free: ReadonlySet<string>, asOfMs: number): void {
    for (const [queueName, addedAtMs] of this.#addedAtMs)
      if (addedAtMs < asOfMs && !free.has(queueName)) this.#addedAtMs.delete(queueName);
  }

  /** Removes and returns the first queue if its lease may be requested now. Call `request` for it at once. */
  take(): string | null {
    const [queueName] = this.#addedAtMs.keys();
    if (queueName === undefined || !this.#hasRoom()) return null;
    this.#addedAtMs.delete(queueName);
    return queueName;
  }

  /** Runs a request for a lease, which counts against the limit until it ends. */
  async request<T>(acquire: () => Promise<T>): Promise<T> {
    this.#requests++;
    this.#requestedAtMs = this.#clock.monotonic();
    try {
      return await this.measure(acquire);
    } finally {
      this.#requests--;
    }
  }

  /** Runs a cheap call of the broker, and takes its duration as the broker's response time. */
  async measure<T>(call: () => Promise<T>): Promise<T> {
    const beganAtMs = this.#clock.monotonic();
    try {
      return await call();
    } finally {
      this.#responseMs = this.#clock.monotonic() - beganAtMs;
    }
  }

  #hasRoom(): boolean {
    if (this.#responseMs < SLOW_MS) return this.#requests < REQUESTS_MAX;
    const intervalMs = Math.min(this.#responseMs ** 2 / PAUSE_FROM_MS, QUEUE_LEASE_MS);
    return this.#requests === 0 && this.#clock.monotonic() >= this.#requestedAtMs + intervalMs;
  }
}
