import type { Delivery } from '@tidemark/broker';
import { type BatchSize, type Clock, type Sleeper, WaitQueue } from '@tidemark/kernel';

export interface WaitingEventsOptions {
  readonly batchSize: BatchSize;
  readonly clock: Clock;
  readonly sleeper: Sleeper;
}

/** A batch grows beyond the small size only up to so many bytes. */
const LARGE_BYTES_MAX = 4 * 1024 * 1024;
/** Fewer events than this are a small write, for which somebody may wait. */
const FLOOD_EVENTS_MIN = 128;
/** A flood is over when nothing was taken for this long. */
const FLOOD_PAUSE_MS = 1000;
/** In a flood, a batch waits this long for the next events, and this long in all. */
const NEXT_MS = 100;
const GATHER_MS = 400;

/**
 * The fetched events of one stream, cut into batches. A batch is what has arrived. Only in a flood, after more than a
 * large batch has come in bulk, it waits to be filled: a relay that just keeps up would otherwise stay with small
 * transactions, and take the processor and the disk from ingest.
 */
export class WaitingEvents {
  readonly #stream: string;
  readonly #options: WaitingEventsOptions;
  readonly #deliveries: Delivery[] = [];
  readonly #added = new WaitQueue();
  #flood = { events: 0, atMs: -Infinity };

  constructor(stream: string, options: WaitingEventsOptions) {
    this.#stream = stream;
    this.#options = options;
  }

  get length(): number {
    return this.#deliveries.length;
  }

  add(delivery: Delivery): void {
    this.#deliveries.push(delivery);
  }

  /** Call this after the events of a fetch were added, and when no more can be fetched. */
  wake(): void {
    this.#added.wakeAll();
  }

  /** Call this when the fetches pause. A pause gathers events already, so a batch must not wait for more. */
  endFlood(): void {
    this.#flood.events = 0;
  }

  /** The oldest events. It waits for no more once `stop` has aborted. */
  async take(stop: AbortSignal): Promise<Delivery[]> {
    const { batchSize, clock } = this.#options;
    const isBulk = this.length >= FLOOD_EVENTS_MIN;
    if (!isBulk) batchSize.noteSmallWrite(this.#stream);
    if (clock.monotonic() - this.#flood.atMs > FLOOD_PAUSE_MS) this.#flood.events = 0;
    if (isBulk && this.#flood.events >= batchSize.large) await this.#gather(stop);
    const batch = this.#deliveries.splice(0, this.#next().events);
    if (isBulk) this.#flood = { events: this.#flood.events + batch.length, atMs: clock.monotonic() };
    return batch;
  }

  async #gather(stop: AbortSignal): Promise<void> {
    const { batchSize, clock, sleeper } = this.#options;
    const endsAtMs = clock.monotonic() + GATHER_MS;
    while (batchSize.of(this.#stream) > batchSize.small && !this.#next().isFull && clock.monotonic() < endsAtMs) {
      const { length } = this;
      await this.#added.wait(sleeper, NEXT_MS, stop);
      if (this.length > length) continue;
      // Its sender may be waiting for these events.
      this.#flood.events = 0;
      return;
    }
  }

  #next(): { readonly events: number; readonly isFull: boolean } {
    const { batchSize } = this.#options;
    const max = batchSize.of(this.#stream);
    let [events, bytes] = [0, 0];
    for (const { body } of this.#deliveries) {
      bytes += body.byteLength;
      if (events === max || (events >= batchSize.small && bytes > LARGE_BYTES_MAX)) break;
      events++;
    }
    return { events, isFull: events === max || events < this.length };
  }
}
