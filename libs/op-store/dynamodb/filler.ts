import { type Put, TransactWriteItemsCommand, UpdateItemCommand } from '@aws-sdk/client-dynamodb';
import { cancellationReasons, mapWriteError } from '@tidemark/driver/dynamodb';
import { Fault, highest, mapConcurrent } from '@tidemark/kernel';
import { I64_MAX } from '@tidemark/wire';
import type { LogLifetime, Segment, StreamLifetime } from '../lifetime.ts';
import type { SequencedOp } from '../port.ts';
import { type KeptId, type LogFiller, type MoveMark, overtaken, type PrefixClaim } from '../transfer.ts';
import { ROUND_OPS_MAX, ROUND_UNITS, writeUnits } from './append-round.ts';
import { Items, keyOf, OLDER_PROBE, stateItem } from './items.ts';
import { type DynamoLifetime, lifetimeKey, segmentSk } from './lifetime.ts';
import {
  assertStreamId,
  claimItem,
  claimItemBytes,
  ERASED_THROUGH,
  fittingOf,
  type Item,
  opItem,
  opItemBytes,
  toClaim,
  toSeq,
  TRUNCATED_THROUGH,
  VIEWS_ERASED_THROUGH,
} from './op-row.ts';
import { assertStorable, registryKey } from './replicas.ts';
import { deleteOps, type StreamEraseOptions, raise } from './streams.ts';
import { LABEL_KEY, LOG_KEY, markIn } from './timelines.ts';

export interface FillerOptions extends StreamEraseOptions {
  readonly registryTable: string;
  readonly lifetime: DynamoLifetime;
}

const CALLS_MAX = 8;

/** The claim of an op id, with the op unless that is cut. */
interface Entry extends KeptId {
  readonly item: Item | null;
  readonly units: number;
}

/**
 * An op and its claim are written in one transaction, as by an append. The mark is read before each call, not checked
 * in the transactions: that would make those of all streams conflict.
 */
export class DynamoFiller implements LogFiller {
  readonly #options: FillerOptions;
  readonly #mark: MoveMark;
  readonly #ops: Items;
  readonly #registry: Items;

  constructor(options: FillerOptions, mark: MoveMark) {
    this.#options = options;
    this.#mark = mark;
    this.#ops = new Items(options.table.client, options.table.name);
    this.#registry = new Items(options.table.client, options.registryTable);
  }

  assertHolds(stream: string): void {
    assertStreamId(stream);
    if (stream === OLDER_PROBE) throw new Fault('malformed', 'Tidemark uses this stream id itself on DynamoDB');
  }

  async putOps(stream: string, ops: readonly SequencedOp[]): Promise<void> {
    const { tooLarge } = fittingOf(
      stream,
      ops.map(({ op }) => op),
    );
    if (tooLarge !== null) throw tooLarge;
    const entries = ops.map(({ seq, op }) => {
      const units = writeUnits(opItemBytes(stream, op)) + writeUnits(claimItemBytes(stream, op));
      return { opId: op.opId, seq, item: opItem(stream, seq, op), units };
    });
    await this.#putEntries(stream, entries);
  }

  async putIds(stream: string, ids: readonly KeptId[]): Promise<void> {
    await this.#putEntries(
      stream,
      ids.map((id) => ({ ...id, item: null, units: writeUnits(claimItemBytes(stream, id)) })),
    );
  }

  async #putEntries(stream: string, entries: readonly Entry[]): Promise<void> {
    await this.#label();
    let round = new Map<string, Entry>();
    let units = 0;
    for (const entry of entries) {
      // A transaction can write an item only once.
      const key = claimItem(stream, entry.opId, entry.seq)['seq']!.N!;
      if (round.size === ROUND_OPS_MAX || round.has(key) || units + entry.units > ROUND_UNITS.usual) {
        await this.#transact(stream, [...round.values()]);
        [round, units] = [new Map(), 0];
      }
      round.set(key, entry);
      units += entry.units;
    }
    await this.#transact(stream, [...round.values()]);
  }

  async #transact(stream: string, entries: readonly Entry[]): Promise<void> {
    if (entries.length === 0) return;
    const { client, name: TableName } = this.#options.table;
    const claims = entries.map(({ opId, seq }): Put => {
      return {
        TableName,
        Item: claimItem(stream, opId, seq),
        ConditionExpression: 'attribute_not_exists(stream_id) OR (op_id = :id AND op_seq = :seq)',
        ExpressionAttributeValues: { ':id': { S: opId }, ':seq': { N: String(seq) } },
      };
    });
    const ops = entries.flatMap(({ item }): Put[] => (item === null ? [] : [{ TableName, Item: item }]));
    const TransactItems = [...claims, ...ops].map((put) => ({ Put: put }));
    await client.send(new TransactWriteItemsCommand({ TransactItems })).catch((thrown: unknown) => {
      const refused = entries[cancellationReasons(thrown).findIndex(({ Code }) => Code === 'ConditionalCheckFailed')];
      if (refused === undefined) throw mapWriteError(thrown, TableName);
      const what = `op ${JSON.stringify(refused.opId)} at seq ${refused.seq}`;
      throw new Fault(
        'invalid',
        `${what}: its id has the hash of another op's, so DynamoDB would store a repeat again`,
      );
    });
  }

  async removeOps(stream: string, through: bigint): Promise<void> {
    await this.#label();
    await deleteOps(this.#options, stream, through);
  }

  async removeIds(stream: string, through: bigint): Promise<void> {
    for (let from = -I64_MAX - 1n; from < 0n;) {
      await this.#label();
      const { items, isLast } = await this.#options.table.keysBetween(stream, from, -1n, ['op_id', 'op_seq']);
      const old = items.filter((item) => toClaim(item).opSeq <= through);
      await mapConcurrent(old, CALLS_MAX, (claim) => this.#ops.remove(claim, 'op_seq'));
      from = isLast ? 0n : toSeq(items.at(-1)!) + 1n;
    }
  }

  /** The row of the replica comes last, because a claim is listed by it. */
  async putPrefixes(stream: string, claims: readonly PrefixClaim[]): Promise<void> {
    await this.#label();
    await mapConcurrent(claims, CALLS_MAX, async ({ prefix, replicaUuid }) => {
      assertStorable(stream, { prefix, replica_uuid: replicaUuid });
      await this.#registry.put({ ...registryKey(stream, 'prefix', prefix), replica_uuid: { S: replicaUuid } });
      await this.#registry.put({ ...registryKey(stream, 'uuid', replicaUuid), prefix: { S: prefix } });
    });
  }

  async putSegment(stream: string, segment: Segment): Promise<void> {
    await this.#label();
    await this.#removeSegments(stream, segment.after, segment.last - 1n);
    await this.#registry.put(stateItem(keyOf(stream, segmentSk(segment.last)), { ...segment, version: 0n }));
  }

  /** The lifetime comes last, because it tells the next run what is done. */
  async putStream(stream: string, head: bigint, state: StreamLifetime, endsViews: boolean): Promise<void> {
    const { erasedThrough, ruleDeletedThrough, floor, listed, version } = state;
    await this.#label();
    if (head > 0n) await raise(this.#options, stream, 'next_seq', head);
    if (erasedThrough > 0n) await raise(this.#options, stream, ERASED_THROUGH, erasedThrough);
    if (endsViews) await raise(this.#options, stream, VIEWS_ERASED_THROUGH, erasedThrough);
    if (version === 0n) return;
    await this.#removeSegments(stream, 0n, highest(erasedThrough, ruleDeletedThrough));
    await this.#removeSegments(stream, listed, I64_MAX);
    if (floor > erasedThrough) await raise(this.#options, stream, TRUNCATED_THROUGH, floor);
    await this.#registry.put(stateItem(lifetimeKey(stream), { ...state, version: version - 1n }));
  }

  async #removeSegments(stream: string, after: bigint, through: bigint): Promise<void> {
    if (through <= after) return;
    for await (const item of this.#registry.between(stream, segmentSk(after + 1n), segmentSk(through)))
      await this.#registry.remove(item, 'version');
  }

  /** Older builds find each stream's floor on its counter, so a cut needs no sign on the log. */
  async putLog(log: LogLifetime): Promise<void> {
    const { table, registryTable, lifetime } = this.#options;
    const label = await this.#label();
    const ids = { opsId: label['table_id']?.S, registryId: label['registry_id']?.S, isPaused: false };
    const version = (await lifetime.log())?.version ?? 0n;
    await this.#registry.put(stateItem(LOG_KEY, { ...log, ...ids, version }));
    const command = new UpdateItemCommand({
      TableName: table.name,
      Key: LABEL_KEY,
      UpdateExpression: 'SET registry_table = :registry',
      ExpressionAttributeValues: { ':registry': { S: registryTable } },
    });
    await table.client.send(command).catch((thrown: unknown) => {
      throw mapWriteError(thrown, table.name);
    });
  }

  /** Throws `conflict` if it has another mark. */
  async #label(): Promise<Item> {
    const label = await this.#ops.get(LABEL_KEY);
    if (label === undefined || markIn(label)?.version !== this.#mark.version) throw overtaken();
    return label;
  }
}
