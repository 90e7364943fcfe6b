import type { Clock } from './environment.ts';

/** A store that has responded within this time is not pinged. */
const QUIET_MS = 5000;
const RETRY_MS = 1000;
const UNREACHABLE_MS = 10_000;

/**
 * Tells whether this process has lost a store, so that it can leave its work to a replica that has not. Failed work
 * does not show that, because one stream may be throttled or broken, and a replica without work has no failures. So a
 * quiet store is pinged, and it is unreachable when neither pings nor work have had a response for ten seconds.
 *
 * A lease may be kept in another store than its work, so its holder could go on renewing it. The holder lets it lapse
 * instead, as a crash would.
 *
 * A takeover helps only if another replica can do better. A single replica therefore keeps its work, as do all replicas
 * in a common outage.
 */
export class StoreWatch {
  readonly #ping: () => Promise<unknown>;
  readonly #clock: Clock;
  #pingAtMs: number;
  #isPinging = false;
  /** When the first ping since the last response was sent. */
  #silentSinceMs: number | null = null;

  /** `ping` rejects if the store does not respond, and must have a timeout. */
  constructor(ping: () => Promise<unknown>, clock: Clock) {
    this.#ping = ping;
    this.#clock = clock;
    this.#pingAtMs = clock.monotonic() + QUIET_MS;
  }

  get isUnreachable(): boolean {
    return this.#silentSinceMs !== null && this.#clock.monotonic() - this.#silentSinceMs >= UNREACHABLE_MS;
  }

  noteResponse(): void {
    this.#silentSinceMs = null;
    this.#pingAtMs = this.#clock.monotonic() + QUIET_MS;
  }

  /**
   * Starts a ping in the background if one is due. Call it at least once a second. A store that is not needed now is
   * pinged only if it still owes a response.
   */
  check(isNeeded = true): void {
    if (!isNeeded && this.#silentSinceMs === null) return this.noteResponse();
    const nowMs = this.#clock.monotonic();
    if (this.#isPinging || nowMs < this.#pingAtMs) return;
    this.#isPinging = true;
    this.#pingAtMs = nowMs + RETRY_MS;
    this.#silentSinceMs ??= nowMs;
    void this.#ping()
      .then(() => this.noteResponse())
      .catch(() => {})
      .finally(() => (this.#isPinging = false));
  }
}
