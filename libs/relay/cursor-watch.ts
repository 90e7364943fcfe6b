import { type Clock, type Logger, LogLimiter, LruMap } from '@tidemark/kernel';

export interface CursorWatchOptions {
  readonly clock: Clock;
  readonly log: Pick<Logger, 'warn'>;
  readonly metrics: { aboveHead(): void };
}

/** The log may be restored under a relay that keeps running. */
const TRUSTED_MS = 60_000;
const STREAMS_MAX = 5000;
const WARN_EVERY_MS = 60_000;
const ABOVE_HEAD =
  'a cursor is above the head: if the log was restored, its readers miss ops; ' +
  'stop the services, and run `tidemark restore --in-place` or set a new RELAY_RESTORED';

/**
 * Reports cursors above the head, the only sign of a restore that nobody told the relay of (LIF-25). It remembers which
 * cursors are right, so that readers that poll at the head cost no look at the head each.
 */
export class CursorWatch {
  readonly #options: CursorWatchOptions;
  readonly #right = new LruMap<string, { readonly through: bigint; readonly untilMs: number }>(STREAMS_MAX);
  readonly #limiter: LogLimiter;
  #aboveHeadAtMs = -Infinity;

  constructor(options: CursorWatchOptions) {
    this.#options = options;
    this.#limiter = new LogLimiter(options.clock, WARN_EVERY_MS);
  }

  isKnown(stream: string, cursor: bigint): boolean {
    const right = this.#right.get(stream);
    return right !== undefined && cursor <= right.through && this.#options.clock.monotonic() < right.untilMs;
  }

  /** The log has just shown that it reaches this cursor. */
  right(stream: string, cursor: bigint): void {
    if (this.isKnown(stream, cursor)) return;
    this.#right.set(stream, { through: cursor, untilMs: this.#options.clock.monotonic() + TRUSTED_MS });
  }

  aboveHead(stream: string, cursor: bigint, head: bigint): void {
    const { log, metrics } = this.#options;
    metrics.aboveHead();
    this.#aboveHeadAtMs = this.#options.clock.monotonic();
    const suppressed = this.#limiter.admit();
    if (suppressed === null) return;
    log.warn({ stream, cursor: String(cursor), head: String(head), suppressed }, ABOVE_HEAD);
  }

  warnings(): string[] {
    return this.#options.clock.monotonic() - this.#aboveHeadAtMs < WARN_EVERY_MS ? [ABOVE_HEAD] : [];
  }
}
