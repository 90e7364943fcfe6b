import { ScanCommand, UpdateItemCommand } from '@aws-sdk/client-dynamodb';
import { mapError, mapWriteError, nameOf, paginate } from '@tidemark/driver/dynamodb';
import { Fault, highest, mapConcurrent } from '@tidemark/kernel';
import { I64_MAX } from '@tidemark/wire';
import { encodeState, untilSaved } from '../lifetime.ts';
import {
  type KeptId,
  type LogFiller,
  type LogTransfer,
  type MoveMark,
  type PrefixClaim,
  refusesWrites,
} from '../transfer.ts';
import { DynamoFiller, type FillerOptions } from './filler.ts';
import { Items, OLDER_PROBE } from './items.ts';
import { COUNTER_SEQ, isStreamId, itemKey, toClaim, toSeq, TRUNCATED_THROUGH } from './op-row.ts';
import type { OpsTable } from './ops-table.ts';
import { registryKey } from './replicas.ts';
import { head, streamsOf } from './streams.ts';
import { LABEL_KEY, markIn, NOT_FOR_OLDER, PAUSE_SECS } from './timelines.ts';

/**
 * Comes before the id of the ops table, where label and log have it, while the log takes no writes. Builds that know
 * timelines but no moves then find that the registry belongs to another table, and refuse to append.
 */
const FENCED = 'fenced by a move: ';
const CALLS_MAX = 8;
const PAGE_ITEMS = 1000;
/** A page ends within a long stream, and the next one begins behind it. */
const SCAN_ITEMS = 200;

export async function readMark({ client, name }: OpsTable): Promise<MoveMark | null> {
  return markIn(await new Items(client, name).get(LABEL_KEY));
}

export class DynamoTransfer implements LogTransfer {
  readonly #options: FillerOptions;
  readonly #ops: Items;
  readonly #registry: Items;

  constructor(options: FillerOptions) {
    this.#options = options;
    this.#ops = new Items(options.table.client, options.table.name);
    this.#registry = new Items(options.table.client, options.registryTable);
  }

  mark(): Promise<MoveMark | null> {
    return readMark(this.#options.table);
  }

  async saveMark(mark: MoveMark): Promise<boolean> {
    const { state } = this.#options.lifetime;
    const isFenced = refusesWrites(mark.state);
    const fitted = (id: string): string => (isFenced ? FENCED : '') + id.replace(FENCED, '');
    const tableId = (await this.#ops.get(LABEL_KEY))?.['table_id']?.S;
    if (!(await this.#saveLabel(mark, tableId && fitted(tableId)))) return false;
    const log = await untilSaved(async () => {
      const stored = await state.read();
      if (stored === null || stored.opsId === fitted(stored.opsId)) return stored;
      return (await state.save({ ...stored, opsId: fitted(stored.opsId) })) && stored;
    });
    const probe = await this.#ops.get(itemKey(OLDER_PROBE, COUNTER_SEQ));
    if (isFenced || log?.bases.length) await this.#ops.put(NOT_FOR_OLDER);
    else if (probe?.[TRUNCATED_THROUGH]?.S !== undefined) await this.#ops.remove(probe, TRUNCATED_THROUGH);
    return true;
  }

  async #saveLabel({ version, ...mark }: MoveMark, tableId: string | undefined): Promise<boolean> {
    const { client, name } = this.#options.table;
    const command = new UpdateItemCommand({
      TableName: name,
      Key: LABEL_KEY,
      UpdateExpression: `SET move_mark = :mark, move_version = :next${tableId ? ', table_id = :id' : ''}`,
      ConditionExpression: version === 0n ? 'attribute_not_exists(move_version)' : 'move_version = :read',
      ExpressionAttributeValues: {
        ':mark': { S: encodeState(mark) },
        ':next': { N: String(version + 1n) },
        ...(version > 0n && { ':read': { N: String(version) } }),
        ...(tableId && { ':id': { S: tableId } }),
      },
    });
    try {
      await client.send(command);
      return true;
    } catch (thrown) {
      if (nameOf(thrown) === 'ConditionalCheckFailedException') return false;
      throw mapWriteError(thrown, name);
    }
  }

  /** Waits as before a new timeline. After this time every relay has had to read the label again. */
  drain(): Promise<void> {
    return this.#options.sleeper.sleep(1000 * PAUSE_SECS);
  }

  async *streams(): AsyncGenerator<string[]> {
    const { table } = this.#options;
    const hasOlderProbe = (await table.top(OLDER_PROBE)) > 0n;
    for await (const streams of streamsOf(table, SCAN_ITEMS))
      yield streams.filter((stream) => stream !== OLDER_PROBE || hasOlderProbe);
    // A stream may have prefixes and no op yet.
    for await (const all of this.#registered()) {
      const streams = all.filter((stream) => stream !== OLDER_PROBE);
      const heads = await mapConcurrent(streams, CALLS_MAX, (stream) => head(table, stream));
      yield streams.filter((_, at) => heads[at] === 0n);
    }
  }

  async *#registered(): AsyncGenerator<string[]> {
    const { table, registryTable: TableName } = this.#options;
    const pages = paginate(async (from) => {
      const request = { TableName, ProjectionExpression: 'stream_id', ConsistentRead: true, Limit: PAGE_ITEMS };
      const page = await table.client.send(new ScanCommand({ ...request, ExclusiveStartKey: from })).catch((thrown) => {
        throw mapError(thrown, TableName);
      });
      const streams = new Set(page.Items?.map((item) => item['stream_id']!.S!));
      // The items of a stream are adjacent, so only the last one of the page before can come again.
      streams.delete(from?.['stream_id']?.S ?? '');
      return { ...page, streams };
    });
    for await (const { streams } of pages) yield [...streams];
  }

  async erasedThrough(stream: string): Promise<bigint> {
    const { table, lifetime } = this.#options;
    if (!isStreamId(stream)) return 0n;
    const { truncated, erased } = await table.removed(stream);
    const state = await lifetime.stream(stream);
    const erasedThrough = highest(erased, state.erasedThrough);
    if (truncated > highest(erasedThrough, state.floor)) {
      const what = `another program has removed its ops up to seq ${truncated}`;
      const fix = 'keep this store, or erase the stream if you need neither its other ops nor its totals';
      throw new Fault('invalid', `${what}, and no other store would tell its readers so: ${fix}`);
    }
    await this.#assertNoLateOp(stream, highest(erasedThrough, state.idsForgottenThrough), state.floor);
    return erasedThrough;
  }

  /** An op that was stored below the floor is in no segment. Retention appends it again (LIF-9). */
  async #assertNoLateOp(stream: string, after: bigint, floor: bigint): Promise<void> {
    const { table, lifetime } = this.#options;
    for (let from = after; from < floor;) {
      const { items, isLast } = await table.keysBetween(stream, from + 1n, floor);
      if (items.length === 0 && isLast) return;
      const seqs = items.map(toSeq);
      const fates = await lifetime.fates(stream, seqs, new Map());
      const { erasedThrough, idsForgottenThrough } = await lifetime.stream(stream);
      const late = seqs.find((seq) => fates.get(seq) === 'void' && seq > highest(erasedThrough, idsForgottenThrough));
      if (late !== undefined)
        throw new Fault('invalid', `the op at seq ${late} was stored below the floor: let retention run once more`);
      from = isLast ? floor : toSeq(items.at(-1)!);
    }
  }

  async *keptIds(stream: string, after: bigint, through: bigint): AsyncGenerator<KeptId[]> {
    const { table, lifetime } = this.#options;
    for (let from = -I64_MAX - 1n; from < 0n && after < through;) {
      const { items, isLast } = await table.keysBetween(stream, from, -1n, ['op_id', 'op_seq']);
      const claims = items.map(toClaim).filter(({ opSeq }) => opSeq > after && opSeq <= through);
      const fates = await lifetime.fates(
        stream,
        claims.map(({ opSeq }) => opSeq),
        new Map(),
      );
      const ids = claims
        .filter(({ opSeq }) => fates.get(opSeq) === 'cut')
        .map(({ opId, opSeq }) => ({ opId, seq: opSeq }));
      while (ids.length > 0) yield ids.splice(0, PAGE_ITEMS);
      from = isLast ? 0n : toSeq(items.at(-1)!) + 1n;
    }
  }

  /** Of the two rows of a claim, that of the replica has the prefix, and its key the uuid unless that is too long. */
  async *prefixes(stream: string): AsyncGenerator<PrefixClaim[]> {
    if (!isStreamId(stream)) return;
    const claims: PrefixClaim[] = [];
    for await (const item of this.#registry.between(stream, 'uuid#', 'uuid.')) {
      const [sk, prefix] = [item['sk']!.S!, item['prefix']!.S!];
      const replicaUuid = sk.startsWith('uuid#') ? sk.slice('uuid#'.length) : await this.#ownerOf(stream, prefix);
      claims.push({ prefix, replicaUuid });
      if (claims.length === PAGE_ITEMS) yield claims.splice(0);
    }
    yield claims;
  }

  async #ownerOf(stream: string, prefix: string): Promise<string> {
    const owner = (await this.#registry.get(registryKey(stream, 'prefix', prefix)))?.['replica_uuid']?.S;
    if (owner !== undefined) return owner;
    throw new Fault('corrupt', `${this.#options.registryTable}: the prefix ${JSON.stringify(prefix)} has no owner`);
  }

  filler(mark: MoveMark): LogFiller {
    return new DynamoFiller(this.#options, mark);
  }
}
