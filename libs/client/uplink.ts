import type { Clock } from '@tidemark/kernel';
import { type Service, ServiceError } from './service.ts';

/** Smaller requests save nothing, because the headers and the wait for each response remain. */
const BYTES_MIN = 4096;
/** These statuses mean no response (null), or a server or gateway whose own time ran out. */
const TIMED_OUT: readonly (number | null)[] = [null, 408, 502, 504];

/**
 * How large a body the network can carry within the time limit of a request. On a slow uplink a large one never
 * arrives, however often it is sent.
 */
export class Uplink {
  readonly #clock: Clock;
  readonly #slowMs: number;
  #bytesMax = Infinity;

  constructor({ world, timeoutMs }: Service) {
    this.#clock = world.clock;
    this.#slowMs = timeoutMs / 4;
  }

  /** The first items, as many as the next request should have, and at least one. */
  fitting<Item extends { readonly bytes: number }>(items: readonly Item[]): Item[] {
    let sum = 0;
    return items.filter(({ bytes }, at) => (sum += bytes) <= this.#bytesMax || at === 0);
  }

  /** Sends one request with a body of this size, and learns from how it ends. */
  async carry<T>(bytes: number, signal: AbortSignal | undefined, send: () => Promise<T>): Promise<T> {
    const slowAtMs = this.#clock.monotonic() + this.#slowMs;
    try {
      const response = await send();
      if (this.#clock.monotonic() < slowAtMs) this.#bytesMax = Math.max(this.#bytesMax, 2 * bytes);
      return response;
    } catch (thrown) {
      // The size shrinks to a quarter, because the default limits leave time for only four such attempts.
      if (hasTimedOut(thrown) && !signal?.aborted && this.#clock.monotonic() >= slowAtMs && bytes > BYTES_MIN)
        this.#bytesMax = Math.min(this.#bytesMax, Math.max(BYTES_MIN, bytes / 4));
      throw thrown;
    }
  }
}

function hasTimedOut(thrown: unknown): boolean {
  if (!(thrown instanceof ServiceError)) return false;
  const wasSent = thrown.status !== null || thrown.outcome !== 'not-done';
  return wasSent && TIMED_OUT.includes(thrown.status);
}
