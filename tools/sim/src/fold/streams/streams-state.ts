import type { DynamoState } from '../../dynamo/dynamo-state.ts';
import type { ShardTree } from './shard-tree.ts';
import type { Shard } from './shard.ts';
import type { StreamsAnomalies, StreamsWeather } from './streams-weather.ts';

export type StreamViewType = 'KEYS_ONLY' | 'NEW_IMAGE' | 'NEW_AND_OLD_IMAGES';

/** What the operations of the simulated stream work on. */
export interface StreamsState {
  readonly dynamo: DynamoState;
  readonly table: string;
  readonly viewType: StreamViewType;
  readonly anomalies: StreamsAnomalies;
  readonly weather: StreamsWeather;
  readonly current: ShardTree;
  readonly isEnabled: boolean;
  tree(arn: string | undefined): ShardTree;
  shard(arn: string | undefined, id: string | undefined): Shard;
  everShard(id: string): Shard | undefined;
  isThere(shard: Shard): boolean;
  limit(): void;
  wrong(what: string): void;
}
