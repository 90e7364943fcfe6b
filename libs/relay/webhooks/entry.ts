import type { ConsumerKey, SequencedOp } from '@tidemark/op-store';
import type { Where } from '@tidemark/views';
import type { BatchLimits } from './batch.ts';
import { isExcepted } from './filter.ts';
import { isPassedOver } from './non-events.ts';
import type { Payload } from './payload.ts';

/** An entry of the operator's file. */
export interface Webhook extends ConsumerKey {
  /** The stream that the entry names, if this is its copy for a partition. */
  readonly table?: string;
  /** Its stream is the old stream of a split table. */
  readonly isSplit?: boolean;
  readonly url: string;
  readonly secretFile: string;
  /** The cursor of its row, when that is created. */
  readonly from: bigint | 'head';
  /** When it was added to the file. From the head, it also gets the ops since then. */
  readonly addedMs?: number | undefined;
  readonly limits: BatchLimits;
  readonly parkOn: readonly number[];
  /** If set, `limits.ops` is 1. */
  readonly payload?: Payload | undefined;
  readonly where?: Where | undefined;
  /** An op that meets one of these is not sent. */
  readonly except?: readonly Where[] | undefined;
  /** It parks an event that keeps being refused, and retries its parked events by itself. Needs `payload`. */
  readonly isUnordered?: boolean | undefined;
}

export const isWanted = (sequencedOp: SequencedOp, { stream, payload, except }: Webhook): boolean =>
  !isPassedOver(sequencedOp, stream, payload) && !isExcepted(sequencedOp, except);
