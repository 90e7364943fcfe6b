import {
  type AttributeValue,
  GetItemCommand,
  QueryCommand,
  ScanCommand,
  type ScanCommandOutput,
} from '@aws-sdk/client-dynamodb';
import { type DynamoClient, faultOf, nameOf } from '@tidemark/driver/dynamodb';
import { backoffMs, type Clock, highest, type Logger, type Random } from '@tidemark/kernel';
import { I64_MAX, parseInt64 } from '@tidemark/wire';
import type { FeedChange } from '../port.ts';
import {
  type Control,
  CONTROL_KEY,
  controlOf,
  controlRow,
  dueSegments,
  hasBegun,
  type LeaseRow,
  type LeaseTable,
  type ScanKey,
  type SegmentState,
  segmentText,
  staleSegments,
} from './lease-table.ts';
import type { StreamsMetrics } from './report.ts';
import { isRelayNote, type ShardStep } from './shard.ts';

export interface CensusesOptions {
  readonly table: LeaseTable;
  readonly clock: Clock;
  readonly log: Logger;
  readonly censusMs: number;
  readonly segments: number;
}

type Rows = Map<string, LeaseRow>;

/**
 * Decides when a census names every stream of the ops table again: when a fold or a stream is new, after a loss, and
 * every censusMs.
 */
export class Censuses {
  readonly #options: CensusesOptions;

  constructor(options: CensusesOptions) {
    this.#options = options;
  }

  /**
   * Resolves when a census is requested that begins after this call. One that is requested and has not begun is enough.
   * A running one is finished first.
   */
  async request(reason: string): Promise<void> {
    const { table } = this.#options;
    for (;;) {
      const rows = await table.rows();
      const control = controlOf(rows.get(CONTROL_KEY));
      // A fold that does not follow a stream yet begins with a census.
      if (control === null || !hasBegun(control, rows)) return;
      if (await this.#next(rows, control, {}, reason)) return;
    }
  }

  /** From now on the fold follows this stream. False if another worker has written the control meanwhile. */
  begin(rows: Rows, opsTable: string, label: string): Promise<boolean> {
    const control = controlOf(rows.get(CONTROL_KEY));
    const reason = control === null ? 'the fold is new' : 'the stream is new';
    const first = { opsTable, label, census: 0, segments: 0, atMs: 0, listedAtMs: 0, reason };
    return this.#next(rows, control ?? first, { label, listedAtMs: this.#options.clock.now() }, reason);
  }

  /**
   * Requests the next regular census, when the last one is finished and old enough. Deletes rows that no census uses.
   */
  async look(rows: Rows, control: Control): Promise<void> {
    const { table, clock, censusMs } = this.#options;
    for (const row of staleSegments(control, rows)) {
      await table.remove(row);
      rows.delete(row.key);
    }
    // A wall clock that jumped back causes one census too many.
    const isOld = censusMs > 0 && Math.abs(clock.now() - control.atMs) >= censusMs;
    if (isOld && dueSegments(control, rows).length === 0) await this.#next(rows, control, {}, 'scheduled');
  }

  async #next(rows: Rows, before: Control, change: Partial<Control>, reason: string): Promise<boolean> {
    const { table, clock, log, segments } = this.#options;
    const seen = rows.get(CONTROL_KEY);
    const control = { ...before, ...change, census: before.census + 1, segments, atMs: clock.now(), reason };
    const row = controlRow(seen, control);
    if (!(await table.swap(seen ?? null, row))) return false;
    rows.set(CONTROL_KEY, row);
    log.info({ census: control.census, segments, reason }, 'a census of the ops table is requested');
    return true;
  }
}

export interface CensusOptions {
  readonly client: DynamoClient;
  readonly opsTable: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly metrics: StreamsMetrics;
  readonly pace: ReadUnitLimiter;
}

/** Limits the read units of all segments of a worker. */
export class ReadUnitLimiter {
  readonly #clock: Clock;
  readonly #unitsPerSecond: number;
  #freeAtMs = -Infinity;

  constructor(clock: Clock, unitsPerSecond: number) {
    this.#clock = clock;
    this.#unitsPerSecond = unitsPerSecond;
  }

  /** When the table may be read again. */
  get freeAtMs(): number {
    return this.#freeAtMs;
  }

  spend(units: number): void {
    const fromMs = Math.max(this.#freeAtMs, this.#clock.monotonic());
    this.#freeAtMs = fromMs + (units * 1000) / this.#unitsPerSecond;
  }
}

/** Items of a page. The other items of a stream that has more are skipped. */
const ITEMS_MAX = 250;

const RETRY = { baseMs: 200, ceilingMs: 10_000 };
const PROGRESS_MS = 60_000;

/**
 * Names every stream of one segment of the ops table, page by page. The items of a stream are adjacent, with its claims
 * before its counter before its ops. If a page ends inside a stream, its counter is read, and the scan continues after
 * the whole stream: a stream costs one page and one read, however long it is. Reads are strongly consistent: every
 * append that was acknowledged before its page is read is named.
 */
export class CensusReader {
  readonly #options: CensusOptions;
  readonly #segment: number;
  #state: SegmentState;
  #skipsStreams = true;
  /** The real end of the last page, or null if it is unknown. */
  #ended: ScanKey | null = null;
  #attempt = 0;
  #dueAtMs = -Infinity;
  #named = 0;
  #loggedAtMs: number;

  constructor(options: CensusOptions, segment: number, state: SegmentState) {
    this.#options = options;
    this.#segment = segment;
    this.#state = state;
    this.#loggedAtMs = options.clock.monotonic();
  }

  get dueAtMs(): number {
    return Math.max(this.#dueAtMs, this.#options.pace.freeAtMs);
  }

  /** Reads one page. Rejects with a Fault when the table does not answer; the segment is then due again later. */
  async step(signal: AbortSignal): Promise<ShardStep | null> {
    const { metrics, opsTable } = this.#options;
    try {
      const page = await this.#scan(signal);
      const seen = streamsOf(page.Items ?? []);
      const last = page.LastEvaluatedKey === undefined ? undefined : seen.at(-1);
      const heads: FeedChange[] = [];
      for (const entry of seen) {
        const head = await this.#head(entry, entry === last, signal);
        if (head > 0n) heads.push({ stream: entry.stream, head });
      }
      this.#attempt = 0;
      this.#named += heads.length;
      metrics.census(heads.length);
      return { changes: heads, progress: this.#goOn(page.LastEvaluatedKey, last) };
    } catch (thrown) {
      this.#backOff();
      if (nameOf(thrown) !== 'ValidationException' || !this.#skipsStreams || this.#state.after === null)
        throw faultOf(thrown, `the table "${opsTable}"`);
      // This table does not accept a start key that no item has, so every page is read.
      this.#skipsStreams = false;
      this.#state = { ...this.#state, after: this.#ended };
      return null;
    }
  }

  async #scan(signal: AbortSignal): Promise<ScanCommandOutput> {
    const { client, opsTable, pace } = this.#options;
    const { after, segments } = this.#state;
    const command = new ScanCommand({
      TableName: opsTable,
      Segment: this.#segment,
      TotalSegments: segments,
      ConsistentRead: true,
      Limit: ITEMS_MAX,
      ProjectionExpression: 'stream_id, seq, next_seq',
      ReturnConsumedCapacity: 'TOTAL',
      ...(Array.isArray(after) ? { ExclusiveStartKey: { stream_id: { S: after[0] }, seq: { N: after[1] } } } : {}),
    });
    const page = await client.send(command, { abortSignal: signal });
    pace.spend(page.ConsumedCapacity?.CapacityUnits ?? page.ScannedCount ?? 1);
    return page;
  }

  /**
   * Returns the head from the counter, or from the newest op if there is no readable counter. It is 0 for a stream
   * without ops.
   */
  async #head(seen: SeenStream, isCut: boolean, signal: AbortSignal): Promise<bigint> {
    const counter = isCut && seen.counter === 'unseen' ? await this.#counter(seen.stream, signal) : seen.counter;
    if (counter === 'unreadable')
      this.#options.log.warn({ stream: seen.stream }, 'the counter of a stream cannot be read: its newest op is used');
    const isSettled = typeof counter === 'bigint' || !isCut;
    return isSettled ? headOf({ ...seen, counter }) : this.#top(seen.stream, signal);
  }

  async #counter(stream: string, signal: AbortSignal): Promise<SeenStream['counter']> {
    const { client, opsTable: TableName, pace } = this.#options;
    const Key = { stream_id: { S: stream }, seq: { N: '0' } };
    const { Item } = await client.send(new GetItemCommand({ TableName, Key, ConsistentRead: true }), {
      abortSignal: signal,
    });
    pace.spend(1);
    return Item === undefined ? 'unseen' : (streamsOf([Item])[0]?.counter ?? 'unseen');
  }

  async #top(stream: string, signal: AbortSignal): Promise<bigint> {
    const { client, opsTable: TableName, pace } = this.#options;
    const command = new QueryCommand({
      TableName,
      KeyConditionExpression: 'stream_id = :stream AND seq > :zero',
      ExpressionAttributeValues: { ':stream': { S: stream }, ':zero': { N: '0' } },
      ProjectionExpression: 'stream_id, seq',
      ScanIndexForward: false,
      ConsistentRead: true,
      Limit: 1,
    });
    const { Items = [] } = await client.send(command, { abortSignal: signal });
    pace.spend(1);
    return streamsOf(Items)[0]?.top ?? 0n;
  }

  /** Returns the new checkpoint. */
  #goOn(lastKey: ScanCommandOutput['LastEvaluatedKey'], last: SeenStream | undefined): string {
    this.#ended = lastKey === undefined ? null : [lastKey['stream_id']?.S ?? '', lastKey['seq']?.N ?? '0'];
    const afterStream: ScanKey | null =
      this.#skipsStreams && last !== undefined ? [last.stream, String(I64_MAX)] : null;
    const after = afterStream ?? this.#ended ?? 'end';
    this.#state = { ...this.#state, after };
    this.#dueAtMs = after === 'end' ? Infinity : -Infinity;
    this.#logProgress(after === 'end');
    return segmentText(this.#state);
  }

  #logProgress(isEnd: boolean): void {
    const { log, clock } = this.#options;
    const nowMs = clock.monotonic();
    if (!isEnd && nowMs - this.#loggedAtMs < PROGRESS_MS) return;
    this.#loggedAtMs = nowMs;
    const { census, segments } = this.#state;
    const fields = { census, segment: this.#segment, segments, streams: this.#named };
    log.info(fields, isEnd ? 'a census has listed all streams of a segment' : 'a census is in progress');
  }

  #backOff(): void {
    const { clock, random } = this.#options;
    this.#dueAtMs = clock.monotonic() + backoffMs(this.#attempt++, RETRY, random);
  }
}

/** What a page shows of one stream. */
export interface SeenStream {
  readonly stream: string;
  /** `unseen`: it is not in the page. */
  readonly counter: bigint | 'unseen' | 'unreadable';
  /** The stream's newest op in the page, or 0 if it has none there. */
  readonly top: bigint;
}

/** Returns the streams in the order of the page. */
export function streamsOf(items: readonly Record<string, AttributeValue>[]): SeenStream[] {
  const seen = new Map<string, SeenStream>();
  for (const item of items) {
    const stream = item['stream_id']?.S;
    const seq = parseInt64(item['seq']?.N ?? '');
    if (stream === undefined || seq === null) continue;
    const before = seen.get(stream) ?? { stream, counter: 'unseen' as const, top: 0n };
    seen.set(
      stream,
      seq === 0n ? { ...before, counter: counterOf(stream, item) } : { ...before, top: highest(before.top, seq) },
    );
  }
  return [...seen.values()];
}

/**
 * The counter may be behind the ops: it was lost and made again, or a relay of the older protocol has not moved it yet.
 */
export function headOf({ counter, top }: SeenStream): bigint {
  return typeof counter === 'bigint' ? highest(counter, top) : top;
}

function counterOf(stream: string, item: Record<string, AttributeValue>): SeenStream['counter'] {
  if (isRelayNote(stream, item)) return 'unseen';
  const next = parseInt64(item['next_seq']?.N ?? '');
  return next === null || next < 0n ? 'unreadable' : next;
}
