import {
  type AttributeValue,
  BatchGetItemCommand,
  GetItemCommand,
  QueryCommand,
  type QueryCommandInput,
  type QueryCommandOutput,
} from '@aws-sdk/client-dynamodb';
import { type DynamoClient, mapError, nameOf, paginate, type SendOptions } from '@tidemark/driver/dynamodb';
import {
  type OpIdClaim,
  type Counter,
  type Item,
  itemKey,
  type Removed,
  toClaim,
  toCounter,
  toRemoved,
  toSeq,
} from './op-row.ts';

export interface QueriedPage {
  readonly items: readonly Item[];
  /** There is nothing after this page. */
  readonly isLast: boolean;
}

/**
 * Reads of the ops table, all strongly consistent. While a transaction is being committed, a Query may show some of its
 * items and not others; callers state what they conclude from one. Throws the faults of mapError.
 */
export class OpsTable {
  readonly client: DynamoClient;
  readonly name: string;

  constructor(client: DynamoClient, name: string) {
    this.client = client;
    this.name = name;
  }

  async counter(stream: string, options?: SendOptions): Promise<Counter> {
    return toCounter(await this.#counterItem(stream, options));
  }

  async removed(stream: string): Promise<Removed> {
    return toRemoved(await this.#counterItem(stream));
  }

  /** Seq of the newest op, or `above` if none is above that. DynamoDB bills the whole op that it finds. */
  async top(stream: string, options?: SendOptions, above = 0n): Promise<bigint> {
    const { Items } = await this.#query(stream, 'seq > :a', { ':a': { N: String(above) } }, NEWEST, options);
    return Items?.[0] === undefined ? above : toSeq(Items[0]);
  }

  /** Returns the seq of the last op up to `through`, or 0 if there is none. */
  async lastOp(stream: string, through: bigint): Promise<bigint> {
    const [item] = (await this.lastOps(stream, 0n, through, 1)).items;
    return item === undefined ? 0n : toSeq(item);
  }

  /** Seqs and ids of the ops above `after` up to `through`, descending; at most `limit`, and of at most 1 MB of ops. */
  async lastOps(stream: string, after: bigint, through: bigint, limit: number): Promise<QueriedPage> {
    if (through <= after) return { items: [], isLast: true };
    const values = { ':a': { N: String(after + 1n) }, ':b': { N: String(through) } };
    const rest = { ScanIndexForward: false, Limit: limit, ProjectionExpression: 'stream_id, seq, op_id' };
    const response = await this.#query(stream, 'seq BETWEEN :a AND :b', values, rest);
    return { items: response.Items ?? [], isLast: response.LastEvaluatedKey === undefined };
  }

  /** The claim with that key. It may belong to another op id. */
  async claim(stream: string, claimSeq: bigint, options?: SendOptions): Promise<OpIdClaim | null> {
    const command = new GetItemCommand({
      TableName: this.name,
      Key: itemKey(stream, claimSeq),
      ConsistentRead: true,
    });
    const { Item } = await this.client.send(command, options).catch((thrown: unknown) => this.#failed(thrown));
    return Item === undefined ? null : toClaim(Item);
  }

  /**
   * The claims with these keys, at most 100; null where there is none. Keys that DynamoDB left unprocessed are missing
   * from the result.
   */
  async claims(
    stream: string,
    claimSeqs: ReadonlySet<bigint>,
    options?: SendOptions,
  ): Promise<Map<bigint, OpIdClaim | null> | 'denied'> {
    const Keys = Array.from(claimSeqs, (seq) => itemKey(stream, seq));
    const command = new BatchGetItemCommand({ RequestItems: { [this.name]: { Keys, ConsistentRead: true } } });
    const response = await this.client
      .send(command, options)
      .catch((thrown: unknown) => (nameOf(thrown) === 'AccessDeniedException' ? null : this.#failed(thrown)));
    if (response === null) return 'denied';
    const claims = new Map<bigint, OpIdClaim | null>(Array.from(claimSeqs, (seq) => [seq, null]));
    for (const item of response.Responses?.[this.name] ?? []) claims.set(toSeq(item), toClaim(item));
    for (const key of response.UnprocessedKeys?.[this.name]?.Keys ?? []) claims.delete(toSeq(key));
    return claims;
  }

  /** Ops above `after`, ascending; at most `limit`, and at most 1 MB of them. */
  async opsAbove(stream: string, after: bigint, limit: number): Promise<QueriedPage> {
    const values = { ':a': { N: String(after) } };
    const response = await this.#query(stream, 'seq > :a', values, { Limit: limit });
    return { items: response.Items ?? [], isLast: response.LastEvaluatedKey === undefined };
  }

  /** Seqs of ops above `after`, ascending, at most `limit`. */
  async seqsAbove(stream: string, after: bigint, limit: number): Promise<readonly bigint[]> {
    const values = { ':a': { N: String(after) } };
    const { Items = [] } = await this.#query(stream, 'seq > :a', values, { Limit: limit, ...SEQ_ALONE });
    return Items.map(toSeq);
  }

  /** Keys of the ops in a range, ascending, with `more` of their attributes; at most 1 MB. */
  async keysBetween(
    stream: string,
    from: bigint,
    to: bigint,
    more: readonly string[] = [],
    options?: SendOptions,
  ): Promise<QueriedPage> {
    const values = { ':a': { N: String(from) }, ':b': { N: String(to) } };
    const projection = { ProjectionExpression: ['stream_id', 'seq', ...more].join(', ') };
    const response = await this.#query(stream, 'seq BETWEEN :a AND :b', values, projection, options);
    return { items: response.Items ?? [], isLast: response.LastEvaluatedKey === undefined };
  }

  /** How many ops there are up to that seq. */
  async countUpTo(stream: string, to: bigint): Promise<bigint> {
    let ops = 0n;
    if (to < 1n) return ops;
    const values = { ':a': { N: '1' }, ':b': { N: String(to) } };
    const pages = paginate((from) =>
      this.#query(stream, 'seq BETWEEN :a AND :b', values, { Select: 'COUNT', ExclusiveStartKey: from }),
    );
    for await (const { Count = 0 } of pages) ops += BigInt(Count);
    return ops;
  }

  async #counterItem(stream: string, options?: SendOptions): Promise<Item | undefined> {
    // A Query, not a GetItem: writers that never read a claim need no right to GetItem.
    const { Items } = await this.#query(stream, 'seq = :a', { ':a': { N: '0' } }, {}, options);
    return Items?.[0];
  }

  #query(
    stream: string,
    seqs: string,
    values: Readonly<Record<string, AttributeValue>>,
    rest: Partial<QueryCommandInput>,
    options?: SendOptions,
  ): Promise<QueryCommandOutput> {
    const command = new QueryCommand({
      TableName: this.name,
      KeyConditionExpression: `stream_id = :stream AND ${seqs}`,
      ExpressionAttributeValues: { ':stream': { S: stream }, ...values },
      ConsistentRead: true,
      ...rest,
    });
    return this.client.send(command, options).catch((thrown: unknown) => this.#failed(thrown));
  }

  #failed(thrown: unknown): never {
    throw mapError(thrown, this.name);
  }
}

const SEQ_ALONE = { ProjectionExpression: 'stream_id, seq' };
const NEWEST = { ScanIndexForward: false, Limit: 1, ...SEQ_ALONE };
