/**
 * How a case deals with time. With manual time it checks a fifth before and a fifth after the end of a timer. In real
 * time any step may take long, so no check depends on being quick: "not yet" is checked with a timer that outlasts the
 * test, and "eventually" with a short timer and polling.
 */
import { ok } from 'node:assert/strict';

export interface HarnessTime {
  /** True if the time is that of a server. It then also passes between the calls of `pass`, by any amount. */
  readonly isRealTime: boolean;
  /** Advances the time of every open broker by `ms`, and lets everything run that this woke. */
  pass(ms: number): Promise<void>;
}

/** A timer of this length does not end during a test. */
export const LONG_MS = 600_000;
const SHORT_MS = 200;
const POLL_MS = 20;

/** The length of a timer that must still run after `passPart`: `manualMs` with manual time. */
export function runningMs(harness: HarnessTime, manualMs: number): number {
  return harness.isRealTime ? LONG_MS : manualMs;
}

/** Lets `manualMs` pass with manual time, and only a moment in real time. The case must hold however long it takes. */
export function passPart(harness: HarnessTime, manualMs: number): Promise<void> {
  return harness.pass(harness.isRealTime ? 50 : manualMs);
}

/** Returns a function that tells how much real time has passed since this call. With manual time that is 0. */
export function stopwatch(harness: HarnessTime): () => number {
  const startMs = performance.now();
  return () => (harness.isRealTime ? performance.now() - startMs : 0);
}

/** A timer of the broker whose end a case waits for. Create it before the call that starts the broker's timer. */
export class ShortTimer {
  /** The length to ask the broker for. */
  readonly ms: number;
  readonly #harness: HarnessTime;
  #elapsedMs: () => number;

  constructor(harness: HarnessTime, manualMs: number, realMs: number = SHORT_MS) {
    this.ms = harness.isRealTime ? realMs : manualMs;
    this.#harness = harness;
    this.#elapsedMs = stopwatch(harness);
  }

  /** Counts from now, so that the time of the set-up does not hide an early end. */
  restart(): void {
    this.#elapsedMs = stopwatch(this.#harness);
  }

  /** Lets more than the timer's length pass. */
  pass(): Promise<void> {
    return this.#harness.pass(this.ms * 1.2);
  }

  /** Returns what `find` finds once the timer has ended. With manual time it gets a single try. */
  async ended<T>(find: () => Promise<T | null | undefined>): Promise<T> {
    if (!this.#harness.isRealTime) await this.pass();
    let found = await find();
    while (!found && this.#harness.isRealTime) {
      await this.#harness.pass(POLL_MS);
      found = await find();
    }
    ok(found, `a timer of ${this.ms} ms has ended`);
    this.expectNotEarly();
    return found;
  }

  /** Call it when the timer is seen to have ended. A slow machine can only make that later. */
  expectNotEarly(): void {
    const elapsedMs = this.#elapsedMs();
    if (this.#harness.isRealTime)
      ok(elapsedMs >= this.ms * 0.8, `a timer of ${this.ms} ms ended after ${elapsedMs} ms`);
  }
}

/** Advances manual time until the promise settles, at most by `ms`. In real time the test's timeout is the limit. */
export async function within<T>(harness: HarnessTime, ms: number, promise: Promise<T>): Promise<T> {
  if (harness.isRealTime) return promise;
  let ended = false;
  const end = () => (ended = true);
  void promise.then(end, end);
  for (let passedMs = 0; passedMs < ms && !ended; passedMs += 50) await harness.pass(50);
  ok(ended, `not settled within ${ms} ms`);
  return promise;
}
