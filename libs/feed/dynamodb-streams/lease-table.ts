import {
  type AttributeValue,
  DeleteItemCommand,
  GetItemCommand,
  PutItemCommand,
  QueryCommand,
} from '@aws-sdk/client-dynamodb';
import { type DynamoClient, faultOf, nameOf, paginate } from '@tidemark/driver/dynamodb';
import { Fault } from '@tidemark/kernel';

/** One row of the leases table. Its attributes have the names that Amazon's client library for streams uses. */
export interface LeaseRow {
  /** `leaseKey`: a shard, a census segment, or CONTROL_KEY. */
  readonly key: string;
  /** The attribute `leaseOwner`. If it is null, any worker may take the lease. */
  readonly owner: string | null;
  /**
   * `leaseCounter`: raised by every write of the row. A worker that sees it unchanged for leaseMs may take the lease.
   */
  readonly counter: number;
  /** `leaseEpoch`: raised with every new owner, so that late writes of an earlier owner are refused. */
  readonly epoch: number;
  /** How far the effects are stored. For a shard: a sequence number, TRIM_HORIZON or SHARD_END. */
  readonly checkpoint: string;
  /** `ownerSwitchesSinceCheckpoint`: high for a lease that changes hands without progress. */
  readonly switches: number;
  /** The attribute `parentShardId`. */
  readonly parent: string | null;
  /**
   * The attribute `readAtMs`, on the reader's wall clock. Until that time nothing was trimmed from a shard at
   * TRIM_HORIZON. It is 0 if unknown.
   */
  readonly readAtMs: number;
}

/** Reading begins with the oldest record that the shard still has. */
export const TRIM_HORIZON = 'TRIM_HORIZON';
/**
 * DynamoDB keeps a record for 24 hours. A shard that was read within half of that has lost nothing, even if clocks
 * differ.
 */
export const KEPT_MS = 12 * 3_600_000;
/** The shard is read to its end, and all effects are stored. */
export const SHARD_END = 'SHARD_END';

/** The key of the row that holds the fold's Control. */
export const CONTROL_KEY = 'control';

/** The key includes the stream's label, since the table's next stream may use the same shard ids. */
export const shardKey = (label: string, shardId: string): string => `shard/${label}/${shardId}`;

const segmentKey = (segment: number): string => `census/${segment}`;

/** The shard's id; null when the row is not one of that stream. */
export function shardOf(key: string, label: string): string | null {
  const prefix = shardKey(label, '');
  return key.startsWith(prefix) ? key.slice(prefix.length) : null;
}

export function segmentOf(key: string): number | null {
  const digits = /^census\/(\d{1,6})$/.exec(key)?.[1];
  return digits === undefined ? null : Number(digits);
}

export const isShard = (key: string): boolean => key.startsWith('shard/');

export function freshRow(key: string, checkpoint: string, parent: string | null = null, readAtMs = 0): LeaseRow {
  return { key, owner: null, counter: 1, epoch: 0, checkpoint, switches: 0, parent, readAtMs };
}

export type Item = Readonly<Record<string, AttributeValue>>;

function toItem(fold: string, row: LeaseRow): Record<string, AttributeValue> {
  return {
    fold: { S: fold },
    leaseKey: { S: row.key },
    ...(row.owner === null ? {} : { leaseOwner: { S: row.owner } }),
    leaseCounter: { N: String(row.counter) },
    leaseEpoch: { N: String(row.epoch) },
    checkpoint: { S: row.checkpoint },
    ownerSwitchesSinceCheckpoint: { N: String(row.switches) },
    ...(row.parent === null ? {} : { parentShardId: { S: row.parent } }),
    readAtMs: { N: String(Math.floor(row.readAtMs)) },
  };
}

/** Throws `corrupt` when an attribute is missing or of another type. */
export function toRow(item: Item): LeaseRow {
  const key = text(item, 'leaseKey');
  return {
    key,
    owner: item['leaseOwner'] === undefined ? null : text(item, 'leaseOwner'),
    counter: count(item, 'leaseCounter'),
    epoch: count(item, 'leaseEpoch'),
    checkpoint: text(item, 'checkpoint'),
    switches: count(item, 'ownerSwitchesSinceCheckpoint'),
    parent: item['parentShardId'] === undefined ? null : text(item, 'parentShardId'),
    readAtMs: count(item, 'readAtMs'),
  };
}

function isSameRow(a: LeaseRow, b: LeaseRow): boolean {
  return JSON.stringify(toItem('', a)) === JSON.stringify(toItem('', b));
}

function text(item: Item, attribute: string): string {
  const value = item[attribute]?.S;
  if (value === undefined) throw corrupt(item, attribute, 'a text');
  return value;
}

function count(item: Item, attribute: string): number {
  const value = item[attribute]?.N ?? '';
  if (!/^\d{1,15}$/.test(value)) throw corrupt(item, attribute, 'a count');
  return Number(value);
}

function corrupt(item: Item, attribute: string, expected: string): Fault {
  const where = `fold ${item['fold']?.S ?? '?'}, leaseKey ${item['leaseKey']?.S ?? '?'}`;
  return new Fault('corrupt', `the leases table: ${where}: ${attribute} is not ${expected}`);
}

/** What the workers of a fold agree on: the checkpoint of the row `control`. */
export interface Control {
  /** The table whose stream the fold follows. A fold of the same name with another table is refused. */
  readonly opsTable: string;
  /**
   * The label of the followed stream, or empty if there is none yet. A stream that is disabled and enabled again gets a
   * new label.
   */
  readonly label: string;
  /** The number of the latest requested census, or 0 if there is none yet. */
  readonly census: number;
  /** The number of segments of that census. */
  readonly segments: number;
  /**
   * When all listed shards last had their rows, give or take some minutes, on the wall clock of the worker that listed
   * them.
   */
  readonly listedAtMs: number;
  /** When the census was requested, on the requesting worker's wall clock. */
  readonly atMs: number;
  readonly reason: string;
}

export function controlOf(row: LeaseRow | undefined): Control | null {
  return row === undefined ? null : (parsed(row) as Control);
}

export function otherTable(name: string, followed: string, requested: string): string {
  return `the fold "${name}" follows the table "${followed}", not "${requested}": set another FOLD_NAME for this one, or after a restore an empty FOLD_LEASES_TABLE`;
}

export function controlRow(seen: LeaseRow | undefined, control: Control): LeaseRow {
  const checkpoint = JSON.stringify(control);
  return seen === undefined ? freshRow(CONTROL_KEY, checkpoint) : { ...seen, counter: seen.counter + 1, checkpoint };
}

/** How far a census is in one segment: the checkpoint of the segment's row. */
export interface SegmentState {
  readonly census: number;
  readonly segments: number;
  /** The scan continues after this key. Null if it has not begun; 'end': every stream of the segment is named. */
  readonly after: ScanKey | null | 'end';
}

/** Stream and seq. */
export type ScanKey = readonly [stream: string, seq: string];

export const segmentText = (state: SegmentState): string => JSON.stringify(state);

export const segmentState = (row: LeaseRow): SegmentState => parsed(row) as SegmentState;

/** A segment that has to be read, with the state for its next owner. */
export interface DueSegment {
  readonly key: string;
  readonly row: LeaseRow | null;
  readonly state: SegmentState;
}

/**
 * The segments of the latest census that are not at their end. A census that has begun is finished before a later one
 * begins.
 */
export function dueSegments({ census, segments }: Control, rows: ReadonlyMap<string, LeaseRow>): DueSegment[] {
  return Array.from({ length: census === 0 ? 0 : segments }, (_, i) => segmentKey(i)).flatMap((key) => {
    const row = rows.get(key) ?? null;
    const state = row === null ? null : segmentState(row);
    if (state !== null && state.census === census && state.after === 'end') return [];
    const goesOn = state !== null && state.after !== 'end' && state.segments === segments;
    return [{ key, row, state: goesOn ? state : { census, segments, after: null } }];
  });
}

/** Whether reading the latest census has begun: it may have passed a stream already. */
export function hasBegun({ census }: Control, rows: ReadonlyMap<string, LeaseRow>): boolean {
  return [...rows.values()].some((row) => segmentOf(row.key) !== null && segmentState(row).census >= census);
}

/** Rows of segments that the latest census does not have. */
export function staleSegments({ segments }: Control, rows: ReadonlyMap<string, LeaseRow>): LeaseRow[] {
  return [...rows.values()].filter((row) => (segmentOf(row.key) ?? -1) >= segments);
}

function parsed({ key, checkpoint }: LeaseRow): unknown {
  try {
    return JSON.parse(checkpoint);
  } catch (cause) {
    throw new Fault('corrupt', `the leases table: the checkpoint of ${key} cannot be read`, { cause });
  }
}

/** Attempts of a put, when an earlier one of the same worker arrives meanwhile. */
const PUTS_MAX = 4;

interface Condition {
  readonly text: string;
  readonly values?: Record<string, AttributeValue>;
}

/**
 * The rows of one fold. Every write replaces a whole row, on the condition that its writer may still do so: a write
 * that arrives late, twice, or after that of another worker has no effect. When a condition fails the stored row is
 * read, because the refused write may be the repeat of one that was executed. Errors are mapped by the driver's
 * `faultOf`.
 */
export class LeaseTable {
  readonly #client: DynamoClient;
  readonly #table: string;
  readonly #fold: string;
  readonly #signal: AbortSignal | undefined;

  constructor(client: DynamoClient, table: string, fold: string, signal?: AbortSignal) {
    this.#client = client;
    this.#table = table;
    this.#fold = fold;
    this.#signal = signal;
  }

  /** Returns the same table for calls after the signal has aborted. */
  withoutSignal(): LeaseTable {
    return new LeaseTable(this.#client, this.#table, this.#fold);
  }

  async rows(): Promise<Map<string, LeaseRow>> {
    const rows = new Map<string, LeaseRow>();
    const pages = paginate((from) => {
      const command = new QueryCommand({
        TableName: this.#table,
        KeyConditionExpression: 'fold = :fold',
        ExpressionAttributeValues: { ':fold': { S: this.#fold } },
        ConsistentRead: true,
        ExclusiveStartKey: from,
      });
      return this.#sent(this.#client.send(command, this.#options()));
    });
    for await (const { Items = [] } of pages)
      for (const item of Items) rows.set(item['leaseKey']?.S ?? '', toRow(item));
    return rows;
  }

  async row(key: string): Promise<LeaseRow | null> {
    const Key = { fold: { S: this.#fold }, leaseKey: { S: key } };
    const command = new GetItemCommand({ TableName: this.#table, Key, ConsistentRead: true });
    const { Item } = await this.#sent(this.#client.send(command, this.#options()));
    return Item === undefined ? null : toRow(Item);
  }

  /** Makes the row. An existing one is left as it is. */
  async create(row: LeaseRow): Promise<void> {
    await this.#put(row, { text: 'attribute_not_exists(leaseKey)' });
  }

  /**
   * Replaces `seen` by `next` if it is unchanged. If `seen` is null, it creates the row if there is none. Returns false
   * if another worker was faster.
   */
  async swap(seen: LeaseRow | null, next: LeaseRow): Promise<boolean> {
    const condition = seen === null ? { text: 'attribute_not_exists(leaseKey)' } : unchanged(seen);
    if (await this.#put(next, condition)) return true;
    const stored = await this.row(next.key);
    return stored !== null && isSameRow(stored, next);
  }

  /**
   * A write by the lease's owner. Returns the stored row, or null if the lease is lost, and nothing was written. Of two
   * writes the later one wins, in whatever order they arrive.
   */
  async keep(row: LeaseRow): Promise<LeaseRow | null> {
    let next = row;
    for (let puts = 1; ; puts++) {
      if (await this.#put(next, ownedBefore(row, next.counter))) return next;
      const stored = await this.row(row.key);
      if (stored === null || stored.owner !== row.owner || stored.epoch !== row.epoch) return null;
      if (isSameRow(stored, next) || puts === PUTS_MAX) return stored;
      next = { ...next, counter: stored.counter + 1 };
    }
  }

  /** The owner releases its lease, with its last checkpoint. False if it was lost. */
  async release(row: LeaseRow): Promise<boolean> {
    let free = { ...row, owner: null, counter: row.counter + 1 };
    for (let puts = 1; puts <= PUTS_MAX; puts++) {
      if (await this.#put(free, ownedBefore(row, free.counter))) return true;
      const stored = await this.row(row.key);
      if (stored === null) return false;
      if (stored.owner !== row.owner || stored.epoch !== row.epoch) return isSameRow(stored, free);
      free = { ...free, counter: stored.counter + 1 };
    }
    return false;
  }

  /** Deletes the row, if it is unchanged. */
  async remove(seen: LeaseRow): Promise<void> {
    const { text, values } = unchanged(seen);
    const command = new DeleteItemCommand({
      TableName: this.#table,
      Key: { fold: { S: this.#fold }, leaseKey: { S: seen.key } },
      ConditionExpression: text,
      ExpressionAttributeValues: values,
    });
    await this.#isDone(this.#client.send(command, this.#options()));
  }

  #put(row: LeaseRow, { text, values }: Condition): Promise<boolean> {
    const command = new PutItemCommand({
      TableName: this.#table,
      Item: toItem(this.#fold, row),
      ConditionExpression: text,
      ...(values === undefined ? {} : { ExpressionAttributeValues: values }),
    });
    return this.#isDone(this.#client.send(command, this.#options()));
  }

  async #isDone(sent: Promise<unknown>): Promise<boolean> {
    try {
      await sent;
      return true;
    } catch (thrown) {
      if (nameOf(thrown) === 'ConditionalCheckFailedException') return false;
      throw faultOf(thrown, this.#what());
    }
  }

  #sent<T>(sent: Promise<T>): Promise<T> {
    return sent.catch((thrown: unknown) => {
      throw faultOf(thrown, this.#what());
    });
  }

  #what(): string {
    return `the leases table "${this.#table}"`;
  }

  #options(): { readonly abortSignal?: AbortSignal } {
    return this.#signal === undefined ? {} : { abortSignal: this.#signal };
  }
}

function unchanged({ epoch, counter }: LeaseRow): Required<Condition> {
  return {
    text: 'leaseEpoch = :epoch AND leaseCounter = :counter',
    values: { ':epoch': { N: String(epoch) }, ':counter': { N: String(counter) } },
  };
}

/** The lease still belongs to this owner, in this epoch, and no later write of the owner has arrived. */
function ownedBefore({ owner, epoch }: LeaseRow, counter: number): Condition {
  return {
    text: 'leaseEpoch = :epoch AND leaseOwner = :owner AND leaseCounter < :counter',
    values: { ':epoch': { N: String(epoch) }, ':owner': { S: owner ?? '' }, ':counter': { N: String(counter) } },
  };
}
