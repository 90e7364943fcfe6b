/** The allowance for a pause is at most this long. */
const ALLOWANCE_MS_MAX = 3000;
/** At 90 % load, the stores need this long to catch up with such a pause. */
const MEMORY_MS = 30_000;
/** For this long after a pause, the measured rate of the stores is too low. */
const RECOVERY_MS = 2000;
/** It is too low for longer if the queues resume one after the other. */
const RESUMPTION_RECOVERY_MS = 4000;

/** The backlog that a pause of the stores leaves behind is no overload. So a refusal then needs a longer wait. */
export class PauseAllowance {
  #ms = 0;
  #sinceMs = -Infinity;
  #recoveredAtMs = -Infinity;

  /** The time to add to the wait that causes a refusal. */
  ms(nowMs: number): number {
    return nowMs - this.#sinceMs < MEMORY_MS ? this.#ms : 0;
  }

  isRecovering(nowMs: number): boolean {
    return nowMs < this.#recoveredAtMs;
  }

  /** One of several queues has resumed after a long pause. */
  recordResumption(nowMs: number): void {
    this.#ms = ALLOWANCE_MS_MAX;
    this.#sinceMs = nowMs;
    this.#recoveredAtMs = nowMs + RESUMPTION_RECOVERY_MS;
  }

  /** Only a longer pause renews the allowance. Otherwise a store that keeps stalling would always be recovering. */
  recordPause(pausedMs: number, nowMs: number): void {
    const ms = Math.min(pausedMs, ALLOWANCE_MS_MAX);
    if (ms <= this.ms(nowMs)) return;
    this.#ms = ms;
    this.#sinceMs = nowMs;
    this.#recoveredAtMs = nowMs + RECOVERY_MS;
  }
}
