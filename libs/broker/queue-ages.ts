import type { Clock } from '@tidemark/kernel';

/** What a server has reported about a queue. */
export interface QueueSpan {
  /** The number of the oldest unsettled message. It is above `newest` if there is none. */
  readonly oldest: bigint;
  readonly newest: bigint;
  /** The age of the oldest message by the server's clock. */
  readonly ageMs: number;
}

/** All messages through `newest` were in the queue at this time. */
interface Sighting {
  newest: bigint;
  readonly atMs: number;
}

const SIGHTINGS_MAX = 1000;

/**
 * Keeps the age of a queue's oldest message from being too small, which would end `query --wait` early.
 *
 * After a failover, one server has stamped the message and another tells the time. If the second clock is behind, a
 * waiting message seems new. But it is at least as old as this process has known of it, by the monotonic clock.
 */
export class QueueAges {
  readonly #clock: Clock;
  readonly #byQueue = new Map<string, Sighting[]>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records the report, and returns the age of the oldest message, or 0 if there is none. */
  observe(queue: string, { oldest, newest, ageMs }: QueueSpan): number {
    if (oldest > newest) {
      this.#byQueue.delete(queue);
      return 0;
    }
    const nowMs = this.#clock.monotonic();
    const sightings = (this.#byQueue.get(queue) ?? []).filter((sighting) => sighting.newest >= oldest);
    // A queue that was restored uses its numbers again.
    for (const sighting of sightings) if (sighting.newest > newest) sighting.newest = newest;
    const last = sightings.at(-1);
    // At the limit, new messages count as older than they are, which is the safe side.
    if (last !== undefined && sightings.length === SIGHTINGS_MAX) last.newest = newest;
    if (last?.newest !== newest) sightings.push({ newest, atMs: nowMs });
    this.#byQueue.set(queue, sightings);
    return Math.max(ageMs, nowMs - (sightings[0]?.atMs ?? nowMs));
  }
}
