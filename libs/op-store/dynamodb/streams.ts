import {
  ScanCommand,
  type TransactWriteItem,
  TransactWriteItemsCommand,
  UpdateItemCommand,
} from '@aws-sdk/client-dynamodb';
import {
  cancellationReasons,
  mapError,
  mapWriteError,
  nameOf,
  paginate,
  retryingClient,
} from '@tidemark/driver/dynamodb';
import {
  asFault,
  compareUtf8,
  Fault,
  highest,
  type Logger,
  mapConcurrent,
  type Random,
  type Sleeper,
} from '@tidemark/kernel';
import { claimSeq, I64_MAX } from '@tidemark/wire';
import type { StreamEnd, StreamHead, StreamState } from '../port.ts';
import { ROUND_UNITS, writeUnits } from './append-round.ts';
import { Items } from './items.ts';
import {
  COUNTER_SEQ,
  ERASED_THROUGH,
  isCorrupt,
  isStreamId,
  type Item,
  itemKey,
  toCounter,
  toRemoved,
  toSeq,
  toViewsErased,
  VIEWS_ERASED_THROUGH,
} from './op-row.ts';
import { OpsTable } from './ops-table.ts';

export interface StreamListOptions {
  readonly table: OpsTable;
  readonly log: Pick<Logger, 'info' | 'warn'>;
}

/**
 * Highest seq ever given: that of the counter or of the newest op. The counter may have been lost, and while a
 * transaction is being committed a reader may have seen its op before the counter (RLY-17).
 */
export async function head(table: OpsTable, stream: string): Promise<bigint> {
  // There is normally no op above the counter, so this costs two read units at any op size.
  return table.top(stream, undefined, (await table.counter(stream)).next);
}

/** See OpStore.ends. A stream whose counter cannot be read has its newest op as the head. */
export async function ends(table: OpsTable, streams: readonly string[]): Promise<StreamEnd[]> {
  const keys = [...new Set(streams.filter(isStreamId))].map((stream) => itemKey(stream, COUNTER_SEQ));
  const items = await new Items(table.client, table.name).getAll(keys);
  const counters = new Map(items.map((item) => [item['stream_id']!.S!, item]));
  const endOf = async (stream: string): Promise<StreamEnd> => {
    const counter = counters.get(stream);
    try {
      const erasedThrough = toRemoved(counter).erased;
      const endsViews = erasedThrough > 0n && toViewsErased(counter) >= erasedThrough;
      return { stream, head: toCounter(counter).next, erasedThrough, ...(endsViews && { endsViews }) };
    } catch (thrown) {
      if (!isCorrupt(thrown)) throw thrown;
      return { stream, head: await table.top(stream), erasedThrough: 0n };
    }
  };
  return mapConcurrent(streams, CALLS_MAX, endOf);
}

/** Reads the whole stream. Ops that are erased meanwhile may be counted, later appends are not. */
export async function describe(table: OpsTable, stream: string): Promise<StreamState> {
  const top = await head(table, stream);
  return { head: top, burned: top - (await table.countUpTo(stream, top)) };
}

const CALLS_MAX = 8;

/**
 * Scans every stream of the table, up to 1 MB of each, whatever the limit is: DynamoDB does not sort partition keys. It
 * is meant for operators. A stream whose counter cannot be read is logged, and listed with its newest op as the head.
 */
export async function list(
  { table, log }: StreamListOptions,
  after: string | null,
  limit: number,
): Promise<StreamHead[]> {
  if (limit <= 0) return [];
  /** The lowest ones so far. */
  let first: string[] = [];
  for await (const streams of streamsOf(table)) {
    const last = first.length < limit ? undefined : first.at(-1);
    const wanted = streams.filter(
      (stream) =>
        (after === null || compareUtf8(stream, after) > 0) && (last === undefined || compareUtf8(stream, last) < 0),
    );
    const tops = await mapConcurrent(wanted, CALLS_MAX, (stream) => table.top(stream));
    first.push(...wanted.filter((_, i) => (tops[i] as bigint) > 0n));
    first = first.sort(compareUtf8).slice(0, limit);
  }
  return mapConcurrent(first, CALLS_MAX, async (stream) => listed({ table, log }, stream, await table.top(stream)));
}

/**
 * A page ends within a long stream, and the next one begins behind it: so a stream costs this many items, not its size.
 */
export const SCAN_ITEMS = 40;

/** Like `list`, but in the table's own order, so the scan begins behind `after` and stops at the limit. */
export async function listAsStored(
  options: StreamListOptions,
  after: string | null,
  limit: number,
): Promise<StreamHead[]> {
  if (after && !isStreamId(after)) throw new Fault('malformed', 'after: must be the `next` of the previous page');
  const page: StreamHead[] = [];
  for await (const streams of streamsOf(options.table, SCAN_ITEMS, after)) {
    while (streams.length > 0 && page.length < limit) {
      const found = await mapConcurrent(streams.splice(0, limit - page.length), CALLS_MAX, async (stream) => {
        const top = await options.table.top(stream);
        return top > 0n ? [await listed(options, stream, top)] : [];
      });
      page.push(...found.flat());
    }
    if (page.length >= limit) break;
  }
  return page;
}

async function listed({ table, log }: StreamListOptions, stream: string, top: bigint): Promise<StreamHead> {
  try {
    return { stream, head: highest((await table.counter(stream)).next, top) };
  } catch (thrown) {
    if (!isCorrupt(thrown)) throw thrown;
    const fields = { stream, problem: thrown.message };
    log.warn(fields, 'the counter of a stream cannot be read: it is listed with its newest op as the head');
    return { stream, head: top };
  }
}

/** The id of every stream that has an item and lies behind `after`, once; page by page. */
export async function* streamsOf(table: OpsTable, pageItems?: number, after?: string | null): AsyncGenerator<string[]> {
  const pages = paginate((last) => {
    const behind = last?.['stream_id']?.S ?? after;
    const command = new ScanCommand({
      TableName: table.name,
      ProjectionExpression: 'stream_id, seq',
      ConsistentRead: true,
      Limit: pageItems,
      // The items of a stream are adjacent: the next page begins after the last one that the stream can have.
      ExclusiveStartKey: behind ? itemKey(behind, I64_MAX) : undefined,
    });
    return table.client.send(command).catch((thrown: unknown) => {
      throw mapError(thrown, table.name);
    });
  });
  for await (const { Items = [] } of pages) yield [...new Set(Items.map((item) => item['stream_id']?.S ?? ''))];
}

export interface StreamEraseOptions {
  readonly table: OpsTable;
  readonly log: Pick<Logger, 'info' | 'warn'>;
  readonly sleeper: Sleeper;
  readonly random: Random;
}

/** An op to delete. `claimSeq`: the key of its claim, or null if it has none, or it belongs to another op. */
interface DeletedOp {
  readonly seq: bigint;
  readonly opId: string | undefined;
  readonly claimSeq: bigint | null;
  readonly units: number;
}

/**
 * Deletes the ops up to `top`, in ascending order, each together with its claim: a claim without its op would hold up a
 * repeat of that op. The counter stays, so that no seq is given twice; it is raised first if it is behind the ops, and
 * records how far the stream was erased. After a failure the same call continues with the rest. A counter that cannot
 * be read is left as it is and logged, with the lowest seq that it may be set to: the stream takes no op until an
 * operator sets it. With `endsViews` folds follow the erasure. Returns the number of ops above `floor`.
 */
export async function erase(
  options: StreamEraseOptions,
  stream: string,
  top: bigint,
  { floor = 0n, endsViews = false },
): Promise<bigint> {
  let erased = 0n;
  try {
    if (top > 0n) await prepareCounter(options, stream, top, endsViews);
    await deleteOps(options, stream, top, (seq) => (erased += seq > floor ? 1n : 0n));
    return erased;
  } catch (thrown) {
    const { code, message, outcome } = asFault(thrown);
    if (erased === 0n || outcome !== 'not-done') throw thrown;
    const progress = `${message}; ${erased} ops of the stream are erased, the others are not`;
    throw new Fault(code, progress, { outcome: 'partly', cause: thrown });
  }
}

/**
 * Makes folds follow the stream's last erasure, also if an earlier release has made it. A counter that cannot be read
 * has recorded none.
 */
export async function endViews(options: StreamEraseOptions, stream: string): Promise<void> {
  try {
    const { erased } = await options.table.removed(stream);
    if (erased > 0n) await raise(options, stream, VIEWS_ERASED_THROUGH, erased);
  } catch (cause) {
    if (isCorrupt(cause)) return;
    const { code, message } = asFault(cause);
    throw new Fault(code, `erased, but its documents stay: erase it again; ${message}`, { outcome: 'partly', cause });
  }
}

/** The ops up to `top` with their claims, in ascending order. */
export async function deleteOps(
  options: StreamEraseOptions,
  stream: string,
  top: bigint,
  onDeleted?: (seq: bigint) => void,
): Promise<void> {
  const table = new OpsTable(retryingClient(options.table.client, options), options.table.name);
  for (let after = 0n; after < top;) {
    const { items } = await table.opsAbove(stream, after, OPS_MAX);
    const ops = items.map(toDelete).filter(({ seq }) => seq <= top);
    for (const batch of batches(ops)) {
      await deleteBatch(table, stream, batch);
      for (const { seq } of batch) onDeleted?.(seq);
    }
    after = ops.at(-1)?.seq ?? top;
  }
}

/** A Query returns at most 1 MB anyway. */
const OPS_MAX = 1000;

function toDelete(item: Item): DeletedOp {
  const opId = item['op_id']?.S;
  return {
    seq: toSeq(item),
    opId,
    claimSeq: opId === undefined ? null : claimSeq(opId),
    // The JSON is longer than what DynamoDB counts. The claim contains the two ids.
    units: unitsOf(item) + unitsOf([item['stream_id'], item['op_id'], item['seq']]),
  };
}

const unitsOf = (content: object): number => writeUnits(Buffer.byteLength(JSON.stringify(content)));

const BATCH_OPS_MAX = 50;

/**
 * No batch has a claim's key twice, since a transaction can write an item only once. A batch costs no more than a round
 * of an append: one that exceeds a second of the partition may be throttled forever.
 */
function* batches(ops: readonly DeletedOp[]): Generator<DeletedOp[]> {
  let batch: DeletedOp[] = [];
  let units = 0;
  const claims = new Set<bigint | null>();
  for (const op of ops) {
    const isTwice = op.claimSeq !== null && claims.has(op.claimSeq);
    if (batch.length > 0 && (isTwice || batch.length === BATCH_OPS_MAX || units + op.units > ROUND_UNITS.usual)) {
      yield batch;
      [batch, units] = [[], 0];
      claims.clear();
    }
    batch.push(op);
    claims.add(op.claimSeq);
    units += op.units;
  }
  if (batch.length > 0) yield batch;
}

/** Deletes the batch in one transaction. A claim that turns out to belong to another op is kept. */
async function deleteBatch(table: OpsTable, stream: string, ops: readonly DeletedOp[]): Promise<void> {
  const { client, name } = table;
  const claimed = ops.filter((op) => op.claimSeq !== null);
  const command = new TransactWriteItemsCommand({
    TransactItems: [
      ...claimed.map((op) => deleteClaim(name, stream, op)),
      ...ops.map(({ seq }) => ({ Delete: { TableName: name, Key: itemKey(stream, seq) } })),
    ],
  });
  try {
    await client.send(command);
  } catch (thrown) {
    const reasons = cancellationReasons(thrown);
    const foreign = new Set(claimed.filter((_, i) => reasons[i]?.Code === 'ConditionalCheckFailed'));
    if (foreign.size === 0) throw mapWriteError(thrown, name);
    const withOwnClaims = ops.map((op) => (foreign.has(op) ? { ...op, claimSeq: null } : op));
    await deleteBatch(table, stream, withOwnClaims);
  }
}

function deleteClaim(table: string, stream: string, { claimSeq: key, opId, seq }: DeletedOp): TransactWriteItem {
  return {
    Delete: {
      TableName: table,
      Key: itemKey(stream, key as bigint),
      ConditionExpression: 'attribute_not_exists(stream_id) OR (op_id = :id AND op_seq = :seq)',
      ExpressionAttributeValues: { ':id': { S: opId as string }, ':seq': { N: String(seq) } },
    },
  };
}

/**
 * This runs before the first op is deleted, so that no seq is assigned twice, and readers can tell why an op is
 * missing.
 */
async function prepareCounter(
  options: StreamEraseOptions,
  stream: string,
  top: bigint,
  endsViews: boolean,
): Promise<void> {
  const { table, log } = options;
  try {
    if ((await table.counter(stream)).next < top) await raise(options, stream, 'next_seq', top);
  } catch (thrown) {
    if (!isCorrupt(thrown)) throw thrown;
    const fields = { stream, atLeast: String(top), problem: thrown.message };
    return log.warn(fields, 'the counter of an erased stream cannot be read: set next_seq to `atLeast` or more');
  }
  // Otherwise an interrupted erasure would look like one of an earlier release, whose documents may be kept on purpose.
  if (endsViews) await raise(options, stream, VIEWS_ERASED_THROUGH, top);
  await raise(options, stream, ERASED_THROUGH, top);
}

/** Sets an attribute of the counter, unless it is higher. */
export async function raise(
  options: StreamEraseOptions,
  stream: string,
  attribute: string,
  top: bigint,
): Promise<void> {
  const { table } = options;
  const command = new UpdateItemCommand({
    TableName: table.name,
    Key: itemKey(stream, COUNTER_SEQ),
    UpdateExpression: `SET ${attribute} = :top`,
    ConditionExpression: `attribute_not_exists(${attribute}) OR ${attribute} < :top`,
    ExpressionAttributeValues: { ':top': { N: String(top) } },
  });
  try {
    await retryingClient(table.client, options).send(command);
  } catch (thrown) {
    // An append or another erasure has raised it meanwhile.
    if (nameOf(thrown) !== 'ConditionalCheckFailedException') throw mapWriteError(thrown, table.name);
  }
}
