import { GetShardIteratorCommand } from '@aws-sdk/client-dynamodb-streams';
import { responseKindOf } from '@tidemark/driver/dynamodb';
import { type Clock, Fault, StoreWatch } from '@tidemark/kernel';
import type { StreamListing } from './discovery.ts';
import type { StreamsClient } from './shard.ts';

export interface ReachabilityOptions {
  readonly streams: StreamsClient;
  readonly pingViews: () => Promise<void>;
  readonly followed: () => StreamListing | null;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/**
 * Watches what a worker needs for its shards, and can lose while it still reaches their leases: the endpoint of
 * DynamoDB Streams, and views in another database.
 */
export class Reachability {
  /** The client for reading shards, whose responses make pings unnecessary. Throttling is a response too. */
  readonly streams: StreamsClient;
  readonly #options: ReachabilityOptions;
  readonly #streams: StoreWatch;
  readonly #views: StoreWatch;

  constructor(dependencies: ReachabilityOptions) {
    this.#options = dependencies;
    this.#streams = new StoreWatch(() => this.#pingStreams(), dependencies.clock);
    this.#views = new StoreWatch(dependencies.pingViews, dependencies.clock);
    this.streams = { send: (command, options) => this.#observe(dependencies.streams.send(command, options)) };
  }

  /** Names what is unreachable, or is null if nothing is. */
  get fault(): Fault | null {
    if (this.#streams.isUnreachable) return new Fault('unavailable', 'DynamoDB Streams does not respond');
    return this.#views.isUnreachable ? new Fault('unavailable', 'the database of the views is unavailable') : null;
  }

  /** See {@link StoreWatch.check}. */
  check(): void {
    this.#streams.check();
    this.#views.check();
  }

  /** A listing would count against a low rate limit that all workers share. */
  async #pingStreams(): Promise<void> {
    const followed = this.#options.followed();
    const [ShardId] = followed?.listing.keys() ?? [];
    if (followed === null || ShardId === undefined) return;
    const command = new GetShardIteratorCommand({
      StreamArn: followed.arn,
      ShardId,
      ShardIteratorType: 'TRIM_HORIZON',
    });
    await this.streams.send(command, { abortSignal: this.#options.signal });
  }

  async #observe<T>(call: Promise<T>): Promise<T> {
    try {
      const output = await call;
      this.#streams.noteResponse();
      return output;
    } catch (thrown) {
      if (responseKindOf(thrown) !== 'none') this.#streams.noteResponse();
      throw thrown;
    }
  }
}
