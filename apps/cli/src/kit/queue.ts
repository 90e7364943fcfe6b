import { setTimeout as sleep } from 'node:timers/promises';
import type { TenantIntake } from '@tidemark/wire/responses';
import { type Api, segment } from './api.ts';
import { STALLED_MS, retrying } from './retrying-api.ts';
import { EXIT, Problem, type Progress } from './terminal.ts';

const POLL_MS = 100;
/** The age of a queued event is only as exact as the clocks of the servers. */
const SKEW_MS = 1000;

/**
 * Waits until the events that the tenant had queued before the call are ops or dead letters. Returns false if this
 * relay has no access to the queue.
 */
export async function waitForQueue(api: Api, tenant: string, report: Progress): Promise<boolean> {
  const relay = retrying(api);
  const startedMs = performance.now();
  const timeout = new ProgressTimeout(`the queue of tenant ${tenant} is not draining: see tidemark doctor`);
  for (let fewest = Infinity, earliestMs = -Infinity; ; await sleep(POLL_MS)) {
    const requestedMs = performance.now();
    const response = await relay.send('GET', `/v1/intake/${segment(tenant)}`);
    if (response.status === 404) return false;
    if (response.status !== 200) throw relay.refusal(response);
    const queued = relay.jsonOf<TenantIntake>(response);
    // An age of 0 proves nothing: it is also reported while a clock is behind the time of the oldest event.
    const queuedAtMs = queued.oldest_ms > 0 ? requestedMs - queued.oldest_ms : startedMs;
    if (queued.pending === 0 || queuedAtMs > startedMs + SKEW_MS) return true;
    report(`waiting for ${queued.pending} queued events of tenant ${tenant}`);
    if (Number(queued.pending) >= fewest && queuedAtMs < earliestMs + SKEW_MS) timeout.check();
    else {
      [fewest, earliestMs] = [Number(queued.pending), queuedAtMs];
      timeout.moved();
    }
  }
}

/** Ends a wait for something that has stopped moving. */
export class ProgressTimeout {
  readonly #message: string;
  #movedMs = performance.now();

  constructor(message: string) {
    this.#message = message;
  }

  moved(): void {
    this.#movedMs = performance.now();
  }

  check(): void {
    if (performance.now() - this.#movedMs > STALLED_MS) throw new Problem(this.#message, EXIT.unavailable);
  }
}
