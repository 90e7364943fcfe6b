import type {
  _Record,
  AttributeValue,
  DynamoDBStreamsClientResolvedConfig,
  ServiceInputTypes as StreamsInputTypes,
  ServiceOutputTypes as StreamsOutputTypes,
  $Command as StreamsSdkCommand,
} from '@aws-sdk/client-dynamodb-streams';
import { GetRecordsCommand, GetShardIteratorCommand } from '@aws-sdk/client-dynamodb-streams';
import { responseKindOf, faultOf, nameOf, type SendOptions } from '@tidemark/driver/dynamodb';
import { backoffMs, type Clock, type Logger, type Random } from '@tidemark/kernel';
import { parseInt64 } from '@tidemark/wire';
import type { FeedChange } from '../port.ts';
import { KEPT_MS, type LeaseRow, SHARD_END, TRIM_HORIZON } from './lease-table.ts';
import type { RecordKind, StreamsMetrics } from './report.ts';

export type StreamsCommand<Input extends StreamsInputTypes, Output extends StreamsOutputTypes> = StreamsSdkCommand<
  Input,
  Output,
  DynamoDBStreamsClientResolvedConfig,
  StreamsInputTypes,
  StreamsOutputTypes
>;

/** What the feed uses of the SDK's DynamoDBStreamsClient: DescribeStream, GetShardIterator, GetRecords. */
export interface StreamsClient {
  send<Input extends StreamsInputTypes, Output extends StreamsOutputTypes>(
    command: StreamsCommand<Input, Output>,
    options?: SendOptions,
  ): Promise<Output>;
}

export interface ShardOptions {
  readonly streams: StreamsClient;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly metrics: StreamsMetrics;
  readonly pollMsMin: number;
  readonly pollMsMax: number;
  /** Resolves when a census is requested that names what the lost records would have named. */
  readonly lost: (reason: string) => Promise<void>;
}

/** What one call returned, and the checkpoint once its effects are stored. */
export interface ShardStep {
  readonly changes: readonly FeedChange[];
  readonly progress: string;
}

/** The most that DynamoDB returns at once. */
const RECORDS_MAX = 1000;

/** Wait between attempts while an error lasts. */
const RETRY = { baseMs: 200, ceilingMs: 10_000 };

const LOG_OLD_EVERY_MS = 600_000;

/**
 * Reads one shard from a checkpoint on, one call at a time:
 *
 *     checkpoint ─▶ iterator ─▶ page ─▶ its next iterator ─▶ page ... ─▶ no next iterator: SHARD_END
 *                      ▲            │
 *                      └─ expired ──┘   AFTER_SEQUENCE_NUMBER of the last record that was read
 *
 * Only a response without an iterator is the end: pages may be empty, and sequence number ranges are ignored (FLD-4).
 * Sequence numbers are passed on unchanged and never compared. When records were trimmed before they were read, a
 * census is requested before anything else is read.
 */
export class ShardReader {
  readonly #options: ShardOptions;
  readonly #arn: string;
  readonly #shardId: string;
  /** The last record that was read, or TRIM_HORIZON. */
  #at: string;
  #iterator: string | null = null;
  #pollMs: number;
  #attempt = 0;
  /** True if, since the last page, a census was requested for records that were trimmed. */
  #isCensusRequested = false;
  #loggedOldAtMs = -Infinity;
  /** When it may be read again, on the monotonic clock. */
  dueAtMs: number;
  /** The value for the next write of the row. */
  readAtMs: number;
  /** The last call did not find the shard. The next listing shows whether it is gone. */
  isMissing = false;

  constructor(options: ShardOptions, arn: string, shardId: string, { checkpoint, readAtMs }: LeaseRow) {
    this.#options = options;
    this.#arn = arn;
    this.#shardId = shardId;
    this.#at = checkpoint;
    this.readAtMs = readAtMs;
    this.#pollMs = options.pollMsMin;
    this.dueAtMs = options.clock.monotonic();
  }

  /**
   * Reads one page, or returns null if there is nothing new. Rejects with a Fault if the stream does not respond, and
   * the shard is then due again later.
   */
  async step(signal: AbortSignal): Promise<ShardStep | null> {
    try {
      this.#iterator ??= await this.#open(signal);
      if (this.#iterator === null) return this.#end([], 'ended');
      const { Records = [], NextShardIterator } = await this.#page(this.#iterator, signal);
      this.#attempt = 0;
      this.#isCensusRequested = false;
      const page = readPage(Records);
      this.#count(page);
      if (this.#at === TRIM_HORIZON) this.readAtMs = this.#options.clock.now();
      this.#at = page.last ?? this.#at;
      this.#iterator = NextShardIterator ?? null;
      if (this.#iterator === null) return this.#end(page.changes, 'ended');
      this.#rest(Records.length);
      return page.last === null ? null : { changes: page.changes, progress: page.last };
    } catch (thrown) {
      return this.#recover(thrown);
    }
  }

  /** The shard is no longer listed and cannot be read. */
  async vanished(): Promise<ShardStep> {
    await this.#options.lost(`shard ${this.#shardId} is gone`);
    return this.#end([], 'vanished');
  }

  /** Returns null at the end of a closed shard, for which DynamoDB may give no iterator. */
  async #open(signal: AbortSignal): Promise<string | null> {
    if (this.#at === TRIM_HORIZON) await this.#checkTrimmed();
    const from =
      this.#at === TRIM_HORIZON
        ? { ShardIteratorType: 'TRIM_HORIZON' as const }
        : { ShardIteratorType: 'AFTER_SEQUENCE_NUMBER' as const, SequenceNumber: this.#at };
    const command = new GetShardIteratorCommand({ StreamArn: this.#arn, ShardId: this.#shardId, ...from });
    const { ShardIterator } = await this.#options.streams.send(command, { abortSignal: signal });
    return ShardIterator ?? null;
  }

  /** Reading from the oldest record does not report older ones that were trimmed. */
  async #checkTrimmed(): Promise<void> {
    const nowMs = this.#options.clock.now();
    if (Math.abs(nowMs - this.readAtMs) < KEPT_MS) return;
    await this.#options.lost(`shard ${this.#shardId} was not read for too long`);
    this.readAtMs = nowMs;
  }

  #page(ShardIterator: string, signal: AbortSignal) {
    this.#options.metrics.call();
    const command = new GetRecordsCommand({ ShardIterator, Limit: RECORDS_MAX });
    return this.#options.streams.send(command, { abortSignal: signal });
  }

  #end(changes: readonly FeedChange[], event: 'ended' | 'vanished'): ShardStep {
    this.dueAtMs = Infinity;
    this.isMissing = false;
    this.#options.metrics.shard(event);
    return { changes, progress: SHARD_END };
  }

  /** After a full page there is more to read at once; after an empty one the wait doubles. */
  #rest(records: number): void {
    const { clock, pollMsMin, pollMsMax } = this.#options;
    this.#pollMs = records > 0 ? pollMsMin : Math.min(2 * this.#pollMs, pollMsMax);
    this.dueAtMs = clock.monotonic() + (records >= RECORDS_MAX ? 0 : this.#pollMs);
  }

  async #recover(thrown: unknown): Promise<ShardStep | null> {
    const isOpening = this.#iterator === null;
    this.#iterator = null;
    this.#backOff();
    const { metrics } = this.#options;
    switch (nameOf(thrown)) {
      case 'ExpiredIteratorException':
        metrics.shard('iterator_expired');
        return null;
      case 'TrimmedDataAccessException':
        return this.#trimmed();
      case 'ResourceNotFoundException':
        this.isMissing = true;
        return null;
      case 'ValidationException':
        // A checkpoint that is not a sequence number of this shard will never be accepted.
        if (isOpening && this.#at !== TRIM_HORIZON) return this.#trimmed();
    }
    const isThrottled = responseKindOf(thrown) === 'throttled';
    metrics.shard(isThrottled ? 'throttled' : 'fault');
    // The likely cause is a third reader: another fold, a trigger or a replica.
    const readers = isThrottled ? ', which AWS allows two readers for,' : '';
    throw faultOf(thrown, `the stream's shard ${this.#shardId}${readers}`);
  }

  async #trimmed(): Promise<ShardStep> {
    if (!this.#isCensusRequested) await this.#options.lost(`shard ${this.#shardId} is trimmed behind ${this.#at}`);
    this.#options.metrics.shard('trimmed');
    this.#isCensusRequested = true;
    // If it is trimmed at its very start, it may be gone altogether.
    this.isMissing = this.#at === TRIM_HORIZON;
    this.#at = TRIM_HORIZON;
    return { changes: [], progress: TRIM_HORIZON };
  }

  /** The first retry comes at once. */
  #backOff(): void {
    const { clock, random } = this.#options;
    const waitMs = this.#attempt === 0 ? 0 : backoffMs(this.#attempt - 1, RETRY, random);
    this.#attempt++;
    this.dueAtMs = clock.monotonic() + waitMs;
  }

  #count({ kinds, madeAtMs }: ShardPage): void {
    const { metrics, clock, log } = this.#options;
    for (const [kind, count] of kinds) metrics.records(kind, count);
    // After an empty page nothing is known to be unread.
    const ageMs = madeAtMs === null ? 0 : Math.max(0, clock.now() - madeAtMs);
    metrics.recordAgeMs(ageMs);
    if (ageMs < KEPT_MS || clock.monotonic() - this.#loggedOldAtMs < LOG_OLD_EVERY_MS) return;
    this.#loggedOldAtMs = clock.monotonic();
    log.warn({ shard: this.#shardId, ageMs }, 'records are read late; DynamoDB trims them after 24 hours');
  }
}

export interface ShardPage {
  readonly changes: readonly FeedChange[];
  readonly kinds: ReadonlyMap<RecordKind, number>;
  /** Sequence number of the last record; null when there is none. */
  readonly last: string | null;
  /** When the last record was made, on AWS' wall clock. */
  readonly madeAtMs: number | null;
}

export function readPage(records: readonly _Record[]): ShardPage {
  const read = records.map(readRecord);
  const kinds = new Map<RecordKind, number>();
  for (const { kind } of read) kinds.set(kind, (kinds.get(kind) ?? 0) + 1);
  const last = records.at(-1)?.dynamodb;
  return {
    changes: highestOf(read.flatMap(({ change }) => (change === null ? [] : [change]))),
    kinds,
    last: last?.SequenceNumber ?? null,
    madeAtMs: last?.ApproximateCreationDateTime?.getTime() ?? null,
  };
}

/** Each stream once, with the highest head. */
export function highestOf(changes: Iterable<FeedChange>): FeedChange[] {
  const heads = new Map<string, bigint>();
  for (const { stream, head } of changes) if (head > (heads.get(stream) ?? 0n)) heads.set(stream, head);
  return [...heads].map(([stream, head]) => ({ stream, head }));
}

type Image = Readonly<Record<string, AttributeValue>>;

export interface ReadRecord {
  readonly kind: RecordKind;
  /** Null if the record names no stream. */
  readonly change: FeedChange | null;
}

/**
 * One record of the ops table's stream. An op's record names the op's seq, a counter's record the highest seq given.
 * Claims, deletions (by truncation, erasure or time to live) and other items name nothing. Only keys and the counter
 * are read.
 */
export function readRecord({ eventName, dynamodb = {} }: _Record): ReadRecord {
  const { Keys = {}, NewImage } = dynamodb as { readonly Keys?: Image; readonly NewImage?: Image };
  const stream = Keys['stream_id']?.S;
  const seq = parseInt64(Keys['seq']?.N ?? '');
  if (stream === undefined || seq === null) return { kind: 'unknown', change: null };
  if (eventName === 'REMOVE') return { kind: 'removed', change: null };
  if (seq < 0n) return { kind: 'claim', change: null };
  if (seq > 0n) return { kind: 'op', change: { stream, head: seq } };
  // A stream of keys alone, or of old images, does not show the counter; the records of its ops are enough.
  // Only the sweep then finds unused seqs at the end of the stream.
  if (NewImage === undefined || isRelayNote(stream, NewImage)) return { kind: 'counter', change: null };
  const head = parseInt64(NewImage['next_seq']?.N ?? '');
  if (head === null || head < 0n) return { kind: 'unknown', change: null };
  return { kind: 'counter', change: head === 0n ? null : { stream, head } };
}

/** LOG and OLDER_PROBE of the op store: the label of the table, and what keeps version 0.1.0 from a restored one. */
const NOTE_KEYS: readonly string[] = ['.log', 'tidemark probe'];

/**
 * Whether an item at a counter's key only holds a relay's note on the whole log. A stream with such an id adds its
 * counter to the item.
 */
export const isRelayNote = (stream: string, item: { readonly next_seq?: unknown }): boolean =>
  NOTE_KEYS.includes(stream) && item.next_seq === undefined;
