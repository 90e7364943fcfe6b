import type { Runtime } from '@tidemark/kernel';
import type { ParkedBatch } from '@tidemark/op-store';
import { requestedPauseMs, isAccepted, isRefusal, pauseMs, type Reply } from './settle.ts';

interface Schedule {
  /** On the monotonic clock. */
  triedMs: number;
  pauseMs: number;
  /** The share of the pause to leave out. Otherwise the same events always follow one that crashes the handler. */
  jitter: number;
  /** Whether the receiver has accepted any request since the event was parked. */
  hasSeenSuccess: boolean;
}

const PAUSE_MS_FIRST = 30_000;
const PAUSE_MS_MAX = 3_600_000;
/** Keeps the shared pause within 16 seconds, because an event can also cause a 502 or a timeout by itself. */
const OUTAGES_MAX = 5;

/**
 * Decides when a webhook without strict order retries its parked events (CON-9). Each event's pause doubles from 30
 * seconds to an hour. Nothing is stored, so a relay that takes over begins with the shortest pause.
 */
export class ParkedRetries {
  readonly #runtime: Pick<Runtime, 'clock' | 'random'>;
  #schedules = new Map<string, Schedule>();
  /** No event is retried before this. */
  #notBeforeMs = -Infinity;
  /** The requests in a row that found the receiver unavailable. */
  #outages = 0;

  constructor(runtime: Pick<Runtime, 'clock' | 'random'>) {
    this.#runtime = runtime;
  }

  /** Returns the event whose turn is next, and the time until then. Forgets events that are no longer parked. */
  findNext(parked: readonly ParkedBatch[]): { readonly batch: ParkedBatch; readonly waitMs: number } | null {
    const schedules = new Map<string, Schedule>();
    let next: { batch: ParkedBatch; dueMs: number } | null = null;
    for (const batch of parked) {
      const schedule = this.#schedules.get(batch.id) ?? this.#createSchedule(batch);
      schedules.set(batch.id, schedule);
      const dueMs = schedule.triedMs + schedule.pauseMs * (1 - schedule.jitter);
      if (next === null || dueMs < next.dueMs) next = { batch, dueMs };
    }
    this.#schedules = schedules;
    if (next === null) return null;
    const waitMs = Math.max(next.dueMs, this.#notBeforeMs) - this.#runtime.clock.monotonic();
    return { batch: next.batch, waitMs: Math.max(0, Math.ceil(waitMs)) };
  }

  /** Doubles the event's pause. New events then get as much time as this retry took, so that they cannot starve. */
  recordRetry({ id }: ParkedBatch, startedMs: number): void {
    const nowMs = this.#runtime.clock.monotonic();
    this.#postpone(nowMs - startedMs);
    const schedule = this.#schedules.get(id);
    if (schedule === undefined) return;
    schedule.triedMs = nowMs;
    schedule.jitter = this.#runtime.random.fraction() / 2;
    schedule.pauseMs = Math.min(2 * schedule.pauseMs, PAUSE_MS_MAX);
  }

  /** Takes the reply to any request of the webhook. While the receiver is unavailable, all events back off together. */
  recordReply(reply: Reply): void {
    const { clock, random } = this.#runtime;
    if (isAccepted(reply)) this.#recordSuccess();
    if (isAccepted(reply) || isRefusal(reply)) this.#outages = 0;
    else {
      this.#outages++;
      this.#postpone(requestedPauseMs(reply, clock.now()) ?? pauseMs(Math.min(this.#outages, OUTAGES_MAX), random));
    }
  }

  /** A receiver that refused everything has been repaired, so what it refused need not wait for up to an hour. */
  #recordSuccess(): void {
    for (const schedule of this.#schedules.values()) {
      if (!schedule.hasSeenSuccess) schedule.pauseMs = PAUSE_MS_FIRST;
      schedule.hasSeenSuccess = true;
    }
  }

  #postpone(ms: number): void {
    this.#notBeforeMs = Math.max(this.#notBeforeMs, this.#runtime.clock.monotonic() + ms);
  }

  /** The first pause counts from the stored time of the last attempt, so frequent restarts cannot prevent a retry. */
  #createSchedule({ atMs }: ParkedBatch): Schedule {
    const { clock } = this.#runtime;
    const ageMs = Math.max(0, clock.now() - atMs);
    return { triedMs: clock.monotonic() - ageMs, pauseMs: PAUSE_MS_FIRST, jitter: 0, hasSeenSuccess: false };
  }
}
