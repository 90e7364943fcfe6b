import type { Members } from './response-json.ts';

/** A document that lacks an event. */
export interface FailedKey {
  /** Null if any document of the kind may lack the event. */
  readonly key: string | null;
  /** If set, only the documents of this partition key may lack it. */
  readonly partitionKey?: string;
  /** The id of the event or op, or null if it cannot be read. */
  readonly event: string | null;
  readonly reason: string;
}

export interface FailureOptions {
  /** If set, a read passes failed keys and reports each, instead of being refused. A failed key stays refused. */
  readonly onFailed?: ((failure: FailedKey) => void) | undefined;
}

export function failuresIn(members: Members): FailedKey[] {
  return (members.has('failed') ? members.list('failed') : []).map((failure) => ({
    key: failure.textOrNull('key'),
    ...(failure.has('partition_key') && { partitionKey: failure.text('partition_key') }),
    event: failure.textOrNull('event'),
    reason: failure.text('reason'),
  }));
}
