import { backoffMs } from '@tidemark/kernel';
import type { ConnectOptions } from '../../service.ts';
import { type World, worldWith } from '../../world.ts';

/** How the loops that push and follow report to their list. */
export interface LoopOwner {
  /** Aborts when the list closes. */
  readonly signal: AbortSignal;
  /** Returns false once the list is closed, which it also is after a sign-out. */
  checkOpen(): boolean;
  update(): void;
}

/** A call gives up early, so that the snapshot shows the failure. The list then makes the call again. */
export const RETRY = { attemptsMax: 2, giveUpAfterMs: 3000 };
const BACKOFF = { baseMs: 500, ceilingMs: 5000 };
const RENEWALS_AT_ONCE = 4;
const RENEWAL_PAUSE_MS = 20_000;

export function waitToRetry(
  { random, sleeper }: World,
  error: Error & { retryAfterMs?: number | undefined },
  failures: number,
  signal: AbortSignal,
): Promise<void> {
  return sleeper.sleep(Math.max(backoffMs(failures, BACKOFF, random), error.retryAfterMs ?? 0), signal);
}

/** Limits how often one loop requests a new token. It retries for ever, and could use up the quota of the issuer. */
export class TokenRenewals {
  #count = 0;
  #lastMs = -Infinity;

  /** Returns the options with a `token` function that passes `refused` on only when a renewal is due. */
  limit(options: ConnectOptions): ConnectOptions {
    const { token } = options;
    if (typeof token !== 'function') return options;
    const { clock } = worldWith(options);
    return { ...options, token: ({ refused }) => token({ refused: refused && this.#admit(clock.monotonic()) }) };
  }

  /** Call it after a success, so that the next expired token is renewed at once. */
  reset(): void {
    this.#count = 0;
  }

  #admit(nowMs: number): boolean {
    if (this.#count >= RENEWALS_AT_ONCE && nowMs - this.#lastMs < RENEWAL_PAUSE_MS) return false;
    this.#count++;
    this.#lastMs = nowMs;
    return true;
  }
}
