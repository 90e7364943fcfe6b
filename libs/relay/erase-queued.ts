import { type Clock, Fault, type Sleeper, withTimeout } from '@tidemark/kernel';
import { waitForQueued } from '@tidemark/wire';
import type { EventIntake } from './intake.ts';

export interface ErasureQueue {
  readonly intake: Pick<EventIntake, 'queued'>;
  readonly clock: Clock;
  readonly sleeper: Sleeper;
}

/** This is below the usual timeouts of proxies. */
const WAIT_MS_MAX = 10_000;

/** Waits until the tenant's queued events are ops, which an erasure takes. Otherwise throws `unavailable`. */
export async function awaitQueuedEvents({ intake, clock, sleeper }: ErasureQueue, tenant: string): Promise<void> {
  const abort = new AbortController();
  const wait = waitForQueued({ clock, sleeper, read: () => intake.queued(tenant), signal: abort.signal });
  const result = await withTimeout(sleeper, WAIT_MS_MAX, wait)
    .catch((cause: unknown) => refuse(`the queue of tenant ${tenant} cannot be read`, cause))
    .finally(() => abort.abort());
  if (result !== 'passed') refuse(`earlier events of tenant ${tenant} are still queued after ${WAIT_MS_MAX / 1000} s`);
}

function refuse(why: string, cause?: unknown): never {
  const message =
    `not erased: ${why}; try again, or use tidemark erase, which waits for any backlog; ` +
    "to erase at once and keep the queued events, send the stream's head as ?head=";
  throw new Fault('unavailable', message, { summary: message, cause });
}
