import type { Clock } from './environment.ts';

const PAUSE_MS = 100;
/** The rate is measured for this long, so a pause that turns out to be useless adds a tenth to a sender's time. */
const SAMPLE_MS = 1000;
/** A sample begins again after such a silence, which would make the rate look lower than it is. */
const SILENCE_MS = 250;
/** Events a second. Both are above the 40 that four waiting senders reach with pauses. */
const START_RATE_MIN = 50;
const KEEP_RATE_MIN = 45;
/** The share of the measured rate that must still arrive with pauses. */
const KEEP_SHARE = 0.75;
/** How far the events may fall behind that rate. At the start, a pause must gather half of the measured rate. */
const SLACK_MS = { first: 33, max: 300 };
/** Then the rate is measured again, because other senders may have come, which would be faster without pauses. */
const PACING_MS_MAX = 30_000;
const RETRY_MS_MAX = 16_000;

interface Sample {
  readonly kind: 'sample';
  readonly sinceMs: number;
  passes: number;
  events: number;
}

interface Pacing {
  readonly kind: 'pacing';
  readonly sinceMs: number;
  /** Events a second that must arrive. */
  readonly rateMin: number;
  slackMs: number;
}

/**
 * Limits a busy loop to ten passes a second, because a pass costs as much as dozens of events in it.
 *
 * A fixed limit would also slow a sender that waits for each result to ten events a second. Such senders show
 * themselves by sending less during a pause, so the loop pauses only while the events keep their rate:
 *
 *     sample, without pauses ──a busy second──▶ pacing ──the rate drops, or after 30 s──▶ sample
 *
 * Each attempt that fails within a second doubles the time to the next.
 */
export class Pace {
  readonly #clock: Clock;
  #state: Sample | Pacing;
  #passedAtMs: number;
  #retryMs = SAMPLE_MS;
  #retryAtMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#passedAtMs = clock.monotonic();
    this.#state = newSample(this.#passedAtMs);
  }

  /**
   * Call this after each pass, with its number of events. Returns the milliseconds to wait before the next.
   * `hasBacklog` says that more events may be waiting already, and prevents pauses for at least a second.
   */
  pauseMsAfter(events: number, hasBacklog = false): number {
    const nowMs = this.#clock.monotonic();
    const elapsedMs = nowMs - this.#passedAtMs;
    this.#passedAtMs = nowMs;
    const state = this.#state;
    if (state.kind === 'pacing') {
      const earnedMs = (1000 * events) / state.rateMin;
      state.slackMs = Math.min(state.slackMs + earnedMs - elapsedMs, SLACK_MS.max);
      if (hasBacklog || state.slackMs < 0 || nowMs - state.sinceMs >= PACING_MS_MAX) this.#endPacing(state, nowMs);
    } else if (hasBacklog || elapsedMs >= SILENCE_MS) {
      this.#state = newSample(nowMs);
    } else {
      state.passes++;
      state.events += events;
      if (nowMs - state.sinceMs >= SAMPLE_MS) this.#endSample(state, nowMs);
    }
    return this.#state.kind === 'pacing' ? PAUSE_MS : 0;
  }

  #endPacing({ sinceMs }: Pacing, nowMs: number): void {
    const hasFailed = nowMs - sinceMs < SAMPLE_MS;
    this.#retryMs = hasFailed ? Math.min(2 * this.#retryMs, RETRY_MS_MAX) : SAMPLE_MS;
    this.#retryAtMs = nowMs + this.#retryMs;
    this.#state = newSample(nowMs);
  }

  #endSample({ sinceMs, passes, events }: Sample, nowMs: number): void {
    const rate = (1000 * events) / (nowMs - sinceMs);
    const savesPasses = passes > (nowMs - sinceMs) / PAUSE_MS;
    if (rate >= START_RATE_MIN && savesPasses && nowMs >= this.#retryAtMs) {
      const rateMin = Math.max(KEEP_SHARE * rate, KEEP_RATE_MIN);
      this.#state = { kind: 'pacing', sinceMs: nowMs, rateMin, slackMs: SLACK_MS.first };
    } else {
      this.#state = newSample(nowMs);
    }
  }
}

function newSample(sinceMs: number): Sample {
  return { kind: 'sample', sinceMs, passes: 0, events: 0 };
}
