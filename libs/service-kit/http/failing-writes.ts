import type { Clock } from '@tidemark/kernel';

const FAILING_MS = 60_000;
const FORGET_MS = 5 * 60_000;

/** Finds routes that fail every write, which a health check can miss: a missing permission, throttling, a limit. */
export class FailingWrites {
  readonly #clock: Clock;
  /** The first and the latest failure of each route since its last success. */
  readonly #routes = new Map<string, { readonly sinceMs: number; readonly atMs: number; readonly status: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  observe(route: string, status: number): void {
    if (status < 300) this.#routes.delete(route);
    if (status < 500) return;
    const atMs = this.#clock.monotonic();
    const last = this.#routes.get(route);
    this.#routes.set(route, { sinceMs: last && atMs - last.atMs < FORGET_MS ? last.sinceMs : atMs, atMs, status });
  }

  warnings(): string[] {
    return [...this.#routes]
      .filter(([, { sinceMs, atMs }]) => atMs - sinceMs >= FAILING_MS && this.#clock.monotonic() - atMs < FORGET_MS)
      .map(([route, { status }]) => `POST ${route} keeps failing with ${status}: see the response or the log for why`);
  }
}
