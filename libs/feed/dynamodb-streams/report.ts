import type { Logger } from '@tidemark/kernel';

/** What a record is about. Ops and counters name their stream, the others nothing. */
export type RecordKind = 'op' | 'counter' | 'claim' | 'removed' | 'unknown';

/** What happened to a shard. */
export type ShardEvent =
  /** Read to its end. */
  | 'ended'
  /** Records were trimmed before they were read: a census names their streams. */
  | 'trimmed'
  /** It is no longer listed and cannot be read: a census names its streams. */
  | 'vanished'
  | 'iterator_expired'
  | 'throttled'
  | 'fault';

export type LeaseEvent = 'taken' | 'taken_over' | 'stolen' | 'lost' | 'released';

export interface StreamsMetrics {
  /** One GetRecords call, which AWS bills even if its page is empty. */
  call(): void;
  records(kind: RecordKind, count: number): void;
  shard(event: ShardEvent): void;
  lease(event: LeaseEvent): void;
  /** Shards and census segments that this worker reads now. */
  held(shards: number, segments: number): void;
  /** Age of the last record of a page, on the wall clocks of AWS and this host. AWS trims records after 24 hours. */
  recordAgeMs(ms: number): void;
  /** Streams that a census named. */
  census(streams: number): void;
}

export const SILENT_LOG: Logger = { info() {}, warn() {}, error() {} };
export const NO_METRICS: StreamsMetrics = {
  call() {},
  records() {},
  shard() {},
  lease() {},
  held() {},
  recordAgeMs() {},
  census() {},
};
