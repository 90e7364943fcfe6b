/** It covers so many spans of at least this time. A span begins with a response, so a pause takes only one. */
const SPANS = { count: 10, ms: 1000 };

/**
 * The highest rate that the stores have recently had. Their current rate can be far lower just because few posts have
 * begun, or because some windows have stalled.
 */
export class BestRate {
  /** Oldest first. */
  readonly #spans: { readonly sinceMs: number; recordsPerMs: number }[] = [];

  get recordsPerMs(): number {
    return Math.max(0, ...this.#spans.map((span) => span.recordsPerMs));
  }

  record(recordsPerMs: number, nowMs: number): void {
    const last = this.#spans.at(-1);
    if (last !== undefined && nowMs - last.sinceMs < SPANS.ms) {
      last.recordsPerMs = Math.max(last.recordsPerMs, recordsPerMs);
      return;
    }
    this.#spans.push({ sinceMs: nowMs, recordsPerMs });
    if (this.#spans.length > SPANS.count) this.#spans.shift();
  }
}
