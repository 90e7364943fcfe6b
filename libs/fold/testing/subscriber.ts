import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import type { OpStore } from '@tidemark/op-store';
import type { Views } from '@tidemark/views';
import type { SubscriptionTopic } from '../changes/pages.ts';
import { Subscriptions, type SubscriptionsOptions } from '../changes/subscriptions.ts';
import type { Reducer } from '../reducers/reducer.ts';

export const never = new AbortController().signal;

/** The subscriptions of one process. Without `follow` nothing wakes a waiting subscriber. */
export function subscriptionsOf(
  dependencies: {
    readonly views: Views;
    readonly opStore: OpStore;
    readonly reducers: readonly Reducer[];
    readonly time?: ManualTime;
  },
  options: Partial<SubscriptionsOptions> = {},
): Subscriptions {
  const { time = new ManualTime() } = dependencies;
  return new Subscriptions({
    ...dependencies,
    clock: time,
    sleeper: time,
    random: new SeededRandom(1),
    log: { warn() {} },
    metrics: { waiting() {}, delivered() {}, dropped() {} },
    readersMax: 100,
    snapshotPauseMs: 0,
    heartbeatMs: 15_000,
    slowMs: 30_000,
    stopping: never,
    follow: () => () => {},
    ...options,
  });
}

export interface ChangesJson {
  readonly reset: boolean;
  readonly documents: readonly { readonly id: string; readonly fields: object; readonly versions: object }[];
  readonly removed: readonly string[];
  readonly complete: boolean;
  readonly folded_through: number;
  readonly next: string;
}

/** Does what docs/protocol/fold.md tells a subscriber to do. */
export class Subscriber {
  readonly topic: SubscriptionTopic;
  since: string | null = null;
  /** By id: what it shows. */
  documents = new Map<string, object>();
  /** The ids and documents of an unfinished snapshot. */
  #snapshot: Map<string, object> | null = null;
  through = 0n;
  resets = 0;

  constructor(topic: SubscriptionTopic) {
    this.topic = topic;
  }

  /** Reads one page from any process. Returns whether there was anything. */
  async read(subscriptions: Subscriptions, documentsMax = 500): Promise<boolean> {
    const { bytes, next } = await subscriptions.poll(this.topic, this.since, documentsMax, 0, never);
    if (next === this.since) return false;
    this.take(JSON.parse(String(bytes)) as ChangesJson);
    return true;
  }

  take({ reset, documents, removed, complete, folded_through: through, next }: ChangesJson): void {
    if (reset) {
      this.#snapshot = new Map();
      this.resets++;
    }
    const shown = this.#snapshot ?? this.documents;
    for (const { id, fields } of documents) shown.set(id, fields);
    for (const id of removed) shown.delete(id);
    this.since = next;
    if (!complete) return;
    this.documents = shown;
    this.#snapshot = null;
    this.through = BigInt(through);
  }

  /** Whether `documents` are complete through `through`. */
  get isComplete(): boolean {
    return this.#snapshot === null && this.since !== null;
  }
}
