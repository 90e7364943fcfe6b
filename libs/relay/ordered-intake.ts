import type { QueueConsumer, Delivery } from '@tidemark/broker';
import type { Clock, Logger, Sleeper } from '@tidemark/kernel';

export interface OrderedIntakeOptions {
  readonly clock: Clock;
  readonly sleeper: Sleeper;
  readonly log: Pick<Logger, 'warn'>;
  /** Bytes of the held events, over all tenants. */
  readonly held: { bytes: number };
}

/**
 * This is far longer than any event takes to be due again. A broker may go on counting one that an operator has
 * deleted.
 */
const MISSING_MS_MAX = 90_000;
/** Missing events can only be fetched together with new ones. Beyond this, those are fetched one by one. */
const EARLY_BYTES_MAX = 32 * 1024 * 1024;
/**
 * Held events are due again after each ack wait, and brokers deliver the oldest first. If fetches are slow, they bring
 * nothing else. So when no new event has come for this long, a fetch asks for as many as can be in flight.
 */
const CROWDED_MS = 3000;
const IN_FLIGHT_MAX = 10_000;

/** The state while events may be missing. */
interface Gap {
  readonly sinceMs: number;
  /** The deliveries that are held, and not passed on yet. */
  readonly early: Delivery[];
  newBytes: number;
  /** When the last new event came. */
  newAtMs?: number;
}

/**
 * Passes on the events of a queue in its order, for one term of the lease.
 *
 * A broker does not: a delivery that went to the former relay, or was lost with a connection, comes again only after
 * the ack wait, and newer events come meanwhile. So at the start, and wherever seqs jump, nothing is passed on until
 * this process holds all that the broker counts as in flight.
 */
export class OrderedIntake {
  readonly #consumer: QueueConsumer;
  readonly #options: OrderedIntakeOptions;
  /** Fetched and not settled; by seq, each as it was delivered last. */
  readonly #held = new Map<bigint, Delivery>();
  /**
   * The deliveries that were handed back with a delay, and so are overtaken on purpose. They are kept without their
   * bodies.
   */
  readonly #postponed = new Map<bigint, Delivery>();
  readonly #acks = new Set<Promise<void>>();
  /**
   * Acknowledged during the current fetch, which may still bring a copy. That one is not in flight, and would hide a
   * missing event.
   */
  readonly #acked = new Set<bigint>();
  #counting: Promise<unknown> | null = null;
  #highest: bigint | null = null;
  #gap: Gap | null = null;

  constructor(consumer: QueueConsumer, options: OrderedIntakeOptions) {
    this.#consumer = consumer;
    this.#options = options;
  }

  get size(): number {
    return this.#held.size;
  }

  /** True if only further fetches can free the held events. */
  get hasGap(): boolean {
    return this.#gap !== null;
  }

  /** The next events, without those that are still held from an earlier call. More than `max` when a gap has closed. */
  async fetch(max: number, waitMs: number, signal: AbortSignal): Promise<readonly Delivery[]> {
    const { clock, sleeper, log } = this.#options;
    this.#acked.clear();
    const fetched = this.#hold(await this.#consumer.fetch(this.#fetchSize(max), waitMs, signal));
    const gap = this.#gap;
    if (gap === null) return fetched;
    gap.early.push(...fetched);
    const missing = await this.#missing();
    if (missing > 0 && clock.monotonic() - gap.sinceMs < MISSING_MS_MAX) {
      const fresh = fetched.filter(({ attempt }) => attempt === 1);
      for (const { body } of fresh) gap.newBytes += body.byteLength;
      if (fresh.length === 0) return [];
      gap.newAtMs = clock.monotonic();
      // New events come only when no other is due.
      await sleeper.sleep(waitMs, signal);
      return [];
    }
    if (missing > 0)
      log.warn(
        { queue: gap.early[0]?.queue, events: missing },
        'events in flight are not delivered again: newer ones no longer wait for them',
      );
    this.#gap = null;
    return gap.early.sort(bySeq);
  }

  async ack(deliveries: readonly Delivery[]): Promise<void> {
    while (this.#counting !== null) await this.#counting;
    const acked = this.#consumer.ack(deliveries).then(() => {
      this.#forget(deliveries);
      for (const { seq } of deliveries) this.#acked.add(seq);
    });
    this.#acks.add(acked);
    await acked;
    // An ack that failed stays, and fails the next count, because nobody knows whether its events are in flight.
    this.#acks.delete(acked);
  }

  async nak(deliveries: readonly Delivery[], delayMs: number): Promise<void> {
    await this.#consumer.nak(deliveries, delayMs);
    this.#forget(deliveries);
    for (const delivery of deliveries) this.#postponed.set(delivery.seq, { ...delivery, body: new Uint8Array() });
  }

  deadLetter(delivery: Delivery, reason: string): Promise<void> {
    return this.#consumer.deadLetter(delivery, reason);
  }

  /** Ends the term, and makes everything that it has not settled due at once. */
  async handBack(): Promise<void> {
    const left = [...this.#held.values(), ...this.#postponed.values()].sort(bySeq);
    this.#forget(left);
    if (left.length > 0) await this.#consumer.nak(left, 0);
  }

  #fetchSize(max: number): number {
    if (this.#gap === null) return max;
    const { sinceMs, newAtMs = sinceMs, newBytes } = this.#gap;
    if (this.#options.clock.monotonic() - newAtMs >= CROWDED_MS) return IN_FLIGHT_MAX;
    return newBytes > EARLY_BYTES_MAX ? 1 : max;
  }

  /** Returns those that were not held yet. */
  #hold(deliveries: readonly Delivery[]): Delivery[] {
    const { held, clock } = this.#options;
    const added: Delivery[] = [];
    for (const delivery of deliveries) {
      const { seq, body } = delivery;
      if (this.#acked.has(seq)) continue;
      const isKnown = this.#held.has(seq);
      this.#held.set(seq, delivery);
      if (isKnown) continue;
      added.push(delivery);
      held.bytes += body.byteLength;
      this.#postponed.delete(seq);
      if (seq - 1n !== this.#highest) this.#gap ??= { sinceMs: clock.monotonic(), early: [], newBytes: 0 };
      if (this.#highest === null || seq > this.#highest) this.#highest = seq;
    }
    return added;
  }

  /**
   * Events in flight that this process does not have. No ack is under way meanwhile, so both sides count the same
   * moment.
   */
  #missing(): Promise<number> {
    const missing = Promise.all(this.#acks)
      .then(() => this.#consumer.inFlight())
      .then((inFlight) => inFlight - this.#held.size - this.#postponed.size)
      .finally(() => (this.#counting = null));
    this.#counting = missing.catch(() => {});
    return missing;
  }

  #forget(deliveries: readonly Delivery[]): void {
    for (const { seq, body } of deliveries) {
      if (this.#held.delete(seq)) this.#options.held.bytes -= body.byteLength;
    }
  }
}

const bySeq = (a: Delivery, b: Delivery): number => (a.seq < b.seq ? -1 : 1);
