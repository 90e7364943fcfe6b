import { systemClock, systemSleeper } from '@tidemark/service-kit/system';
import { waitForQueued } from '@tidemark/wire';
import type { TenantIntake } from '@tidemark/wire/responses';
import { type Api, segment } from './api.ts';
import { STALLED_MS, retrying } from './retrying-api.ts';
import { EXIT, Problem, type Progress } from './terminal.ts';

/**
 * Waits until the events that the tenant had queued before the call are ops or dead letters. Returns false if this
 * relay has no access to the queue.
 */
export async function waitForQueue(api: Api, tenant: string, report: Progress): Promise<boolean> {
  const relay = retrying(api);
  const result = await waitForQueued({
    clock: systemClock,
    sleeper: systemSleeper,
    async read() {
      const response = await relay.send('GET', `/v1/intake/${segment(tenant)}`);
      if (response.status === 404) return null;
      if (response.status !== 200) throw relay.refusal(response);
      const { pending, oldest_ms } = relay.jsonOf<TenantIntake>(response);
      return { pending: Number(pending), oldestMs: oldest_ms };
    },
    onWait: (pending) => report(`waiting for ${pending} queued events of tenant ${tenant}`),
  });
  if (result === 'stalled')
    throw new Problem(`the queue of tenant ${tenant} is not draining: see tidemark doctor`, EXIT.unavailable);
  return result === 'passed';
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
