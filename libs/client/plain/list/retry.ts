import { backoffMs } from '@tidemark/kernel';
import type { World } from '../../world.ts';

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

export function waitToRetry(
  { random, sleeper }: World,
  error: Error & { retryAfterMs?: number | undefined },
  failures: number,
  signal: AbortSignal,
): Promise<void> {
  return sleeper.sleep(Math.max(backoffMs(failures, BACKOFF, random), error.retryAfterMs ?? 0), signal);
}
