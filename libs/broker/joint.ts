import type { Topic } from './port.ts';

/**
 * A joint publish: where the queue and the store of ids share a database, one transaction stores messages and commits
 * their ids. It stores all messages, in their order, or none. Never rejects for a failure of the database.
 */
export type PublishJointly<Id> = (topic: Topic, messages: readonly JointMessage<Id>[]) => Promise<JointOutcome>;

export interface JointMessage<Id> {
  readonly body: Uint8Array;
  readonly idempotencyKey: string | null;
  /** Ids and idempotency keys are distinct within a call. */
  readonly id: Id | null;
}

/**
 * The outcome of a joint publish:
 *
 * - `stored`: the messages, the first under `seq`, and their ids are on disk, and nobody saw them before they were. No
 *   id was known or claimed (DDP-2).
 * - `declined`: nothing was stored, for any reason, such as a known id or key, a full queue or an unreachable database.
 *   The caller reserves, publishes and commits instead, and learns the reason there.
 * - `unavailable`, `unknown`: the write got no response, or failed unexpectedly. Either all messages and ids are
 *   stored, or none.
 */
export type JointOutcome =
  | { readonly kind: 'stored'; readonly seq: bigint }
  | { readonly kind: 'declined' }
  | { readonly kind: 'unavailable' | 'unknown'; readonly detail: string };
