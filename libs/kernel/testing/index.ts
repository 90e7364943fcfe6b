import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Clock, Random, Sleeper } from '../environment.ts';

export * from './conformance.ts';
export { until } from './until.ts';

/** A clock and sleeper whose time moves only by `advance`. */
export class ManualTime implements Clock, Sleeper {
  #elapsedMs = 0;
  #wallOffsetMs: number;
  #sleeping: { readonly wakesAtMs: number; readonly wake: () => void }[] = [];

  constructor(startMs = 1_790_000_000_000) {
    this.#wallOffsetMs = startMs;
  }

  now(): number {
    return this.#wallOffsetMs + this.#elapsedMs;
  }

  monotonic(): number {
    return this.#elapsedMs;
  }

  /** Sleeps in progress. A test can wait for the code to go to sleep before it advances time. */
  get sleepers(): number {
    return this.#sleeping.length;
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    if (signal?.aborted || ms <= 0) return Promise.resolve();
    return new Promise((resolve) => {
      const sleeper = { wakesAtMs: this.#elapsedMs + ms, wake: resolve };
      this.#sleeping.push(sleeper);
      signal?.addEventListener(
        'abort',
        () => {
          this.#sleeping = this.#sleeping.filter((other) => other !== sleeper);
          resolve();
        },
        { once: true },
      );
    });
  }

  /** Moves both clocks on; sleeps that are due end in order. */
  advance(ms: number): void {
    this.#elapsedMs += ms;
    const due = this.#sleeping.filter((sleeper) => sleeper.wakesAtMs <= this.#elapsedMs);
    this.#sleeping = this.#sleeping.filter((sleeper) => sleeper.wakesAtMs > this.#elapsedMs);
    due.sort((a, b) => a.wakesAtMs - b.wakesAtMs);
    for (const sleeper of due) sleeper.wake();
  }

  /** Moves only the wall clock, as an NTP step does. */
  jumpWall(ms: number): void {
    this.#wallOffsetMs += ms;
  }
}

/** mulberry32: small, fast and repeatable; only for tests and simulation. */
export class SeededRandom implements Random {
  #state: number;

  constructor(seed: number) {
    this.#state = seed >>> 0;
  }

  fraction(): number {
    this.#state = (this.#state + 0x6d2b79f5) >>> 0;
    let t = this.#state;
    t = Math.imul(t ^ (t >>> 15), t | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) / 4294967296;
  }

  bytes(n: number): Uint8Array {
    return Uint8Array.from({ length: n }, () => Math.floor(this.fraction() * 256));
  }
}

/**
 * Absolute path of a file or folder of the sample data: in the folder TIDEMARK_SHARED_DATA, by default one next to the
 * repository. When it is missing this returns null, or throws where TIDEMARK_REQUIRE_DATA=1.
 */
export function sharedData(name: string): string | null {
  // From libs/kernel/testing to the folder that contains the repository.
  const folder = process.env.TIDEMARK_SHARED_DATA ?? resolve(import.meta.dirname, '../../../../shared/data');
  const path = resolve(folder, name);
  if (existsSync(path)) return path;
  const absent = `shared test data is missing: ${name} (set TIDEMARK_SHARED_DATA to its folder)`;
  if (process.env.TIDEMARK_REQUIRE_DATA === '1') throw new Error(absent);
  return null;
}

type DeclareTest = (title: string, run: () => void | Promise<void>, timeoutMs?: number) => void;

/**
 * Declares tests that need what `sharedData` returned. Without it they are skipped under a marked title, which
 * `npm test` counts into one line.
 */
export function testWith(data: string | null): DeclareTest {
  const declare = data === null ? test.skip : test;
  const mark = data === null ? ' [no sample data]' : '';
  return (title, run, timeoutMs) => declare(title + mark, async () => run(), timeoutMs);
}
