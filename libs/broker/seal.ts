import { Fault } from '@tidemark/kernel';

/**
 * Keeps events out of queues that no relay reads any more (MOV-5). It consists of triggers, so it holds for running
 * processes and for earlier releases too, and costs nothing while it is not set. What is queued can still be consumed.
 */
export interface QueueSeal {
  isSet(): Promise<boolean>;
  /** Seals the queue. Once this resolves, no publish stores anything. It is idempotent. */
  set(): Promise<void>;
  /** Lifts the seal. It is idempotent. */
  lift(): Promise<void>;
}

/** Senders may see it. Stored triggers raise this text and released builds match it: never reword it. */
export const QUEUE_SEALED =
  'this queue was sealed by "tidemark log move", and takes no more events: give ingest the settings that the move ' +
  'printed, or go back with its --cancel';

export const isSealRefusal = ({ message }: Fault): boolean => message.includes(QUEUE_SEALED);

/** Throws `misconfigured` if it is set. */
export async function refuseSealed(seal: QueueSeal | undefined): Promise<void> {
  if (await seal?.isSet()) throw new Fault('misconfigured', QUEUE_SEALED, { summary: QUEUE_SEALED });
}
