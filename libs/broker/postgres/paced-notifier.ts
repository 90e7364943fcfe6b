import { type Clock, Pace, type Sleeper } from '@tidemark/kernel';

/** For so many messages a notification costs little. */
const BULK_MESSAGES_MIN = 64;

/**
 * Announces the publishes to one queue. A notification is a transaction of its own, so those of a busy queue are
 * combined. Every publish is followed by a call of `send`, at the latest after one pause or when `closed` aborts.
 */
export class PacedNotifier {
  readonly #send: () => void;
  readonly #pace: Pace;
  readonly #sleeper: Sleeper;
  readonly #closed: AbortSignal;
  #unannounced = 0;
  #isRunning = false;

  constructor(send: () => void, clock: Clock, sleeper: Sleeper, closed: AbortSignal) {
    this.#send = send;
    this.#pace = new Pace(clock);
    this.#sleeper = sleeper;
    this.#closed = closed;
  }

  published(messages: number): void {
    if (messages >= BULK_MESSAGES_MIN) return this.#send();
    this.#unannounced += messages;
    if (!this.#isRunning) void this.#run();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#unannounced > 0) {
      const pauseMs = this.#pace.pauseMsAfter(this.#unannounced);
      this.#unannounced = 0;
      this.#send();
      if (pauseMs > 0) await this.#sleeper.sleep(pauseMs, this.#closed);
    }
    this.#isRunning = false;
  }
}
