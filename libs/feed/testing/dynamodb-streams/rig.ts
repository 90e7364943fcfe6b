import type { AttributeValue } from '@aws-sdk/client-dynamodb';
import type { DynamoClient } from '@tidemark/driver/dynamodb';
import type { Clock } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import type { Feed } from '../../index.ts';
import { dynamodbStreamsFeed, type DynamodbStreamsFeedOptions } from '../../dynamodb-streams/index.ts';
import type { LeaseEvent, RecordKind, ShardEvent } from '../../dynamodb-streams/report.ts';
import type { StreamsClient } from '../../dynamodb-streams/shard.ts';

export type SpecItem = Record<string, AttributeValue>;
export interface SpecCall {
  readonly name: string;
  // The input of any command.
  // oxlint-disable-next-line typescript/no-explicit-any
  readonly input: any;
}
/** Stands before a client: passes the call on, or does not, or does something first. */
export type Between = (call: SpecCall, pass: () => Promise<unknown>) => Promise<unknown>;

export const awsError = (name: string, message = name) => Object.assign(new Error(message), { name, $metadata: {} });

/** Any client of the SDK by what it answers to each command. */
export abstract class SpecSdk {
  readonly sent: SpecCall[] = [];
  between: Between = (_, pass) => pass();

  // oxlint-disable-next-line typescript/no-explicit-any
  async send(command: any): Promise<any> {
    const call = { name: command.constructor.name.replace(/Command$/, ''), input: command.input };
    this.sent.push(call);
    return this.between(call, async () => this.answer(call));
  }

  count(name: string): number {
    return this.sent.filter((call) => call.name === name).length;
  }

  protected abstract answer(call: SpecCall): unknown;
}

/** As much of DynamoDB as the feed asks of its two tables, in memory, with exact conditions. Its own clock is none. */
export class SpecDynamo extends SpecSdk {
  readonly opsTable = 'ops';
  readonly leasesTable = 'leases';
  readonly #tables = new Map<string, Map<string, SpecItem>>([
    ['ops', new Map()],
    ['leases', new Map()],
  ]);
  /** The label of the newest stream, or null if there never was one. */
  label: string | null = '2026-01-01T00:00:00.000';
  isStreamOn = true;
  /** Whether a scan may go on from a key that no item has. */
  takesAnyStartKey = true;
  pageItemsMax = Infinity;

  get client(): DynamoClient {
    return this as unknown as DynamoClient;
  }

  put(table: string, item: SpecItem): void {
    this.#tables.get(table)?.set(keyOf(item), item);
  }

  remove(table: string, item: SpecItem): void {
    this.#tables.get(table)?.delete(keyOf(item));
  }

  /** In the order of their keys. */
  items(table: string): SpecItem[] {
    return [...(this.#tables.get(table)?.values() ?? [])].sort(byKey);
  }

  /** Returns the leases of the fold, by leaseKey. */
  leases(fold = 'fold'): Map<string, SpecItem> {
    const own = this.items('leases').filter((item) => item['fold']?.S === fold);
    return new Map(own.map((item) => [item['leaseKey']?.S ?? '', item]));
  }

  protected answer({ name, input }: SpecCall): unknown {
    const rows = this.#tables.get(input.TableName);
    if (rows === undefined) throw awsError('ResourceNotFoundException');
    const key = keyOf(input.Key ?? input.Item ?? {});
    switch (name) {
      case 'DescribeTable':
        return { Table: this.#description() };
      case 'GetItem':
        return { Item: rows.get(key) };
      case 'PutItem':
      case 'DeleteItem':
        if (!holds(input.ConditionExpression, rows.get(key), input.ExpressionAttributeValues))
          throw awsError('ConditionalCheckFailedException');
        if (name === 'PutItem') rows.set(key, input.Item);
        else rows.delete(key);
        return {};
      case 'Query':
        return this.#query(input);
      case 'Scan':
        return this.#scan(input);
    }
    throw new Error(`what is ${name}?`);
  }

  #description() {
    const arn = `arn:aws:dynamodb:us-east-1:000000000000:table/ops/stream/${this.label}`;
    return {
      TableStatus: 'ACTIVE',
      StreamSpecification: { StreamEnabled: this.label !== null && this.isStreamOn },
      ...(this.label === null ? {} : { LatestStreamArn: arn, LatestStreamLabel: this.label }),
    };
  }

  #query(input: SpecCall['input']): unknown {
    const values = input.ExpressionAttributeValues;
    if (input.TableName === 'leases') return { Items: [...this.leases(values[':fold'].S).values()] };
    const ops = this.items('ops').filter((item) => item['stream_id']?.S === values[':stream'].S && seqOf(item) > 0n);
    return { Items: ops.toReversed().slice(0, input.Limit) };
  }

  #scan({ Segment, TotalSegments, Limit, ExclusiveStartKey: start }: SpecCall['input']): unknown {
    const all = this.items('ops').filter((item) => (item['stream_id']?.S ?? '').length % TotalSegments === Segment);
    if (start !== undefined && !this.takesAnyStartKey && !all.some((item) => keyOf(item) === keyOf(start)))
      throw awsError('ValidationException', 'The provided starting key is invalid');
    const left = start === undefined ? all : all.filter((item) => byKey(item, start) > 0);
    const page = left.slice(0, Math.min(Limit, this.pageItemsMax));
    const last = page.at(-1);
    const isCut = page.length < left.length && last !== undefined;
    return {
      Items: page,
      ScannedCount: page.length,
      ConsumedCapacity: { CapacityUnits: 1 },
      ...(isCut ? { LastEvaluatedKey: { stream_id: last['stream_id'], seq: last['seq'] } } : {}),
    };
  }
}

const keyOf = (item: SpecItem) =>
  [item['fold'], item['leaseKey'], item['stream_id'], item['seq']].map((value) => value?.S ?? value?.N).join(' ');

const seqOf = (item: SpecItem) => BigInt(item['seq']?.N ?? '0');

function byKey(a: SpecItem, b: SpecItem): number {
  const [x, y] = [a['stream_id']?.S ?? '', b['stream_id']?.S ?? ''];
  if (x !== y) return x < y ? -1 : 1;
  return seqOf(a) < seqOf(b) ? -1 : seqOf(a) > seqOf(b) ? 1 : 0;
}

function holds(condition: string, item: SpecItem | undefined, values: Record<string, AttributeValue>): boolean {
  return condition.split(' AND ').every((part) => {
    if (part.startsWith('attribute_not_exists')) return item === undefined;
    const [name = '', by, value = ''] = part.split(' ');
    const [have, want] = [item?.[name], values[value]];
    if (have === undefined || want === undefined) return false;
    return by === '<' ? Number(have.N) < Number(want.N) : (have.S ?? have.N) === (want.S ?? want.N);
  });
}

interface SpecRecord {
  readonly sequence: string;
  readonly stream: string;
  readonly seq: bigint;
  readonly madeAt: Date | undefined;
}

export interface SpecShard {
  readonly id: string;
  readonly parent: string | null;
  readonly records: SpecRecord[];
  isClosed: boolean;
  /** Whether DescribeStream shows it. */
  isListed: boolean;
  /** Whether it can be read. */
  isThere: boolean;
  /** Records before this one are trimmed. */
  trimmed: number;
  /** Pages without a record before each one with some. */
  emptyPages: number;
}

const ITERATOR_MS = 15 * 60_000;

/** A stream of DynamoDB as its documentation has it, that does what a test tells it to. */
export class SpecStreams extends SpecSdk {
  readonly shards = new Map<string, SpecShard>();
  readonly #clock: Clock;
  #sequences = 10n ** 20n;
  shardsPerPage = 100;
  recordsPerPage = 1000;
  /** Whether GetShardIterator gives an iterator at the end of a closed shard. */
  hasIteratorAtEnd = true;

  constructor(clock: Clock) {
    super();
    this.#clock = clock;
  }

  get client(): StreamsClient {
    return this as unknown as StreamsClient;
  }

  shard(id: string, parent: string | null = null): SpecShard {
    const shard = {
      id,
      parent,
      records: [],
      isClosed: false,
      isListed: true,
      isThere: true,
      trimmed: 0,
      emptyPages: 0,
    };
    this.shards.set(id, shard);
    return shard;
  }

  /** The record of an op. */
  append(shard: SpecShard, stream: string, seq: bigint, madeAt?: Date): void {
    this.#sequences += 7n;
    shard.records.push({ sequence: String(this.#sequences), stream, seq, madeAt });
  }

  /** Shards of GetRecords calls, in their order. */
  readsOf(): string[] {
    const reads = this.sent.filter(({ name }) => name === 'GetRecords');
    return reads.map(({ input }) => (JSON.parse(input.ShardIterator) as { id: string }).id);
  }

  iterators(): { readonly ShardId: string; readonly ShardIteratorType: string; readonly SequenceNumber?: string }[] {
    return this.sent.filter(({ name }) => name === 'GetShardIterator').map(({ input }) => input);
  }

  protected answer({ name, input }: SpecCall): unknown {
    switch (name) {
      case 'DescribeStream':
        return { StreamDescription: this.#describe(input.ExclusiveStartShardId, input.ShardFilter?.ShardId) };
      case 'GetShardIterator':
        return { ShardIterator: this.#iterator(input) };
      case 'GetRecords':
        return this.#records(JSON.parse(input.ShardIterator));
    }
    throw new Error(`what is ${name}?`);
  }

  #describe(after: string | undefined, parentId: string | undefined) {
    const isAsked = ({ isListed, parent }: SpecShard) => isListed && (parentId === undefined || parent === parentId);
    const listed = [...this.shards.values()].filter(isAsked);
    const from = after === undefined ? 0 : 1 + listed.findIndex(({ id }) => id === after);
    const page = listed.slice(from, from + this.shardsPerPage);
    const Shards = page.map(({ id, parent }) => ({
      ShardId: id,
      ...(parent === null ? {} : { ParentShardId: parent }),
      // As the stand-in has it, also of an open shard: it means nothing.
      SequenceNumberRange: { StartingSequenceNumber: '1', EndingSequenceNumber: '999' },
    }));
    return from + page.length < listed.length ? { Shards, LastEvaluatedShardId: page.at(-1)?.id } : { Shards };
  }

  #iterator({ ShardId, ShardIteratorType, SequenceNumber }: SpecCall['input']): string | undefined {
    const shard = this.#there(ShardId);
    if (ShardIteratorType === 'TRIM_HORIZON') return this.#iteratorAt(shard, shard.trimmed);
    const index = shard.records.findIndex(({ sequence }) => sequence === SequenceNumber);
    if (index < 0) throw awsError('ValidationException', 'Invalid SequenceNumber');
    if (index < shard.trimmed) throw awsError('TrimmedDataAccessException');
    return this.#iteratorAt(shard, index + 1);
  }

  #iteratorAt({ id, isClosed, records }: SpecShard, index: number): string | undefined {
    const isEnd = isClosed && index === records.length;
    return isEnd && !this.hasIteratorAtEnd ? undefined : this.#made(id, index, 0);
  }

  #made(id: string, index: number, empty: number): string {
    return JSON.stringify({ id, index, empty, madeAtMs: this.#clock.monotonic() });
  }

  #records({ id, index, empty, madeAtMs }: { id: string; index: number; empty: number; madeAtMs: number }) {
    const shard = this.#there(id);
    if (this.#clock.monotonic() - madeAtMs > ITERATOR_MS) throw awsError('ExpiredIteratorException');
    if (index < shard.trimmed) throw awsError('TrimmedDataAccessException');
    if (empty < shard.emptyPages) return { Records: [], NextShardIterator: this.#made(id, index, empty + 1) };
    const page = shard.records.slice(index, index + this.recordsPerPage);
    const next = index + page.length;
    const isEnd = shard.isClosed && next === shard.records.length;
    return {
      Records: page.map(({ sequence, stream, seq, madeAt }) => ({
        eventName: 'INSERT',
        dynamodb: {
          Keys: { stream_id: { S: stream }, seq: { N: String(seq) } },
          SequenceNumber: sequence,
          ApproximateCreationDateTime: madeAt,
        },
      })),
      ...(isEnd ? {} : { NextShardIterator: this.#made(id, next, 0) }),
    };
  }

  #there(id: string): SpecShard {
    const shard = this.shards.get(id);
    if (shard?.isThere !== true) throw awsError('ResourceNotFoundException');
    return shard;
  }
}
interface Sender {
  send(command: unknown, options?: unknown): Promise<unknown>;
}

/** A process as its clients see it: once it is dead, nothing that was sent is answered any more, though it arrives. */
export class SpecLife {
  isDead = false;
  /** Answers that are held back, as for a process that does not run. */
  #held: (() => void)[] | null = null;
  /** Sees each call; one that it refuses is not sent. */
  onCall: (call: { readonly name: string; readonly input: never }) => void = () => {};
  readonly #never = new Promise<never>(() => {});
  #open = 0;
  #idle = Promise.withResolvers<void>();

  /** The client as this process uses it. */
  client<Client>(client: Client): Client {
    const { send } = { send: (command: unknown, options: unknown) => (client as Sender).send(command, options) };
    const mortal: Sender = {
      send: (command, options) => {
        if (this.isDead) return this.#never;
        if (this.#held !== null) return this.#later(() => mortal.send(command, options));
        const { name } = (command as object).constructor;
        try {
          this.onCall({ name: name.replace(/Command$/, ''), input: (command as { input: never }).input });
        } catch (thrown) {
          return Promise.reject(thrown);
        }
        this.#open++;
        return send(command, options).then(
          (answer) => this.#answered(() => answer),
          (thrown: unknown) =>
            this.#answered(() => {
              throw thrown;
            }),
        );
      },
    };
    return mortal as Client;
  }

  /** Resolves when no call is on its way, nor is made by what the last answers led to. */
  async answered(): Promise<void> {
    while (this.#open > 0) {
      await this.#idle.promise;
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  #answered<T>(answer: () => T): T | Promise<never> | Promise<Awaited<T>> {
    if (--this.#open === 0) {
      this.#idle.resolve();
      this.#idle = Promise.withResolvers();
    }
    if (this.isDead) return this.#never;
    return this.#held === null ? answer() : this.#later(answer);
  }

  pause(): void {
    this.#held ??= [];
  }

  goOn(): void {
    const held = this.#held ?? [];
    this.#held = null;
    for (const wake of held) wake();
  }

  async #later<T>(work: () => T): Promise<Awaited<T>> {
    await new Promise<void>((resolve) => this.#held?.push(resolve));
    return await work();
  }
}

const STEP_MS = 50;

/** One worker on a feed, as simple as can be: it reads, and says that it has stored what it read. */
export class SpecWorker {
  readonly feed: Feed;
  /** Highest head of each stream. */
  readonly heads = new Map<string, bigint>();
  /** What each batch named. */
  readonly heard: { readonly stream: string; readonly head: bigint }[] = [];
  readonly faults: string[] = [];
  readonly leases: LeaseEvent[] = [];
  readonly shards: ShardEvent[] = [];
  readonly kinds = new Map<RecordKind, number>();
  readonly logged: { readonly level: string; readonly message: string; readonly fields: object }[] = [];
  /** Whether what was read is stored, and its position checkpointed. */
  stores = true;
  readonly #life = new SpecLife();
  #isOn = true;

  constructor(rig: SpecRig, options: Partial<DynamodbStreamsFeedOptions>) {
    const note = (level: string) => (fields: object, message: string) =>
      void this.logged.push({ level, message, fields });
    this.feed = dynamodbStreamsFeed({
      client: this.#life.client(rig.dynamo.client),
      streams: this.#life.client(rig.streams.client),
      opsTable: rig.dynamo.opsTable,
      leasesTable: rig.dynamo.leasesTable,
      name: 'fold',
      workerId: `worker-${rig.workers.length}`,
      clock: rig.time,
      sleeper: rig.time,
      random: new SeededRandom(rig.workers.length + 1),
      log: { info: note('info'), warn: note('warn'), error: note('error') },
      metrics: {
        call() {},
        records: (kind, count) => void this.kinds.set(kind, (this.kinds.get(kind) ?? 0) + count),
        shard: (event) => void this.shards.push(event),
        lease: (event) => void this.leases.push(event),
        held() {},
        recordAgeMs() {},
        census() {},
      },
      segments: 1,
      checkpointMs: 0,
      ...options,
    });
    void this.#run();
  }

  /** It runs on, and no call of it goes out or is answered, until wakeCalls. */
  pauseCalls(): void {
    this.#life.pause();
  }

  wakeCalls(): void {
    this.#life.goOn();
  }

  /** Calls that do not arrive: those to the leases table. */
  set cutLeases(isCut: boolean) {
    this.onCall = ({ input }) => {
      if (isCut && (input as { TableName?: string }).TableName === 'leases') throw awsError('TimeoutError');
    };
  }

  set onCall(look: (call: SpecCall) => void) {
    const before = this.#life.onCall;
    this.#life.onCall = (call) => {
      before(call);
      look(call);
    };
  }

  /** Reads no more. */
  stop(): void {
    this.#isOn = false;
  }

  /** Stops as a killed process does: nothing that it sent is answered any more. */
  die(): void {
    this.#isOn = false;
    this.#life.isDead = true;
  }

  async close(): Promise<void> {
    this.#isOn = false;
    await this.feed.close();
  }

  async #run(): Promise<void> {
    while (this.#isOn) {
      try {
        const { changes, position } = await this.feed.read(100, 500);
        for (const { stream, head } of changes) {
          this.heard.push({ stream, head });
          if (head > (this.heads.get(stream) ?? 0n)) this.heads.set(stream, head);
        }
        if (this.stores) await this.feed.checkpoint(position);
      } catch (thrown) {
        this.faults.push((thrown as Error).message);
        await this.pause();
      }
    }
  }

  /** Replaced by the rig. */
  pause: () => Promise<void> = async () => {};
}

/** Workers of one fold on a table, a stream and a leases table in memory. Time passes by pass() alone. */
export class SpecRig {
  readonly time = new ManualTime();
  readonly dynamo = new SpecDynamo();
  readonly streams = new SpecStreams(this.time);
  readonly workers: SpecWorker[] = [];

  start(options: Partial<DynamodbStreamsFeedOptions> = {}): SpecWorker {
    const worker = new SpecWorker(this, options);
    worker.pause = () => this.time.sleep(200);
    this.workers.push(worker);
    return worker;
  }

  async pass(ms: number): Promise<void> {
    await settled();
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      this.time.advance(Math.min(STEP_MS, ms - passed));
      await settled();
    }
  }

  /** The promise, while time passes. */
  async during<T>(promise: Promise<T>): Promise<T> {
    let isOver = false;
    const watched = promise.finally(() => (isOver = true));
    watched.catch(() => {});
    while (!isOver) await this.pass(STEP_MS);
    return watched;
  }

  /** An op of the table, with its counter; `shard` gets its record. */
  op(stream: string, seq: bigint): void {
    this.dynamo.put('ops', { stream_id: { S: stream }, seq: { N: String(seq) } });
    this.dynamo.put('ops', { stream_id: { S: stream }, seq: { N: '0' }, next_seq: { N: String(seq) } });
  }

  checkpointOf(leaseKey: string, fold = 'fold'): string | undefined {
    return this.dynamo.leases(fold).get(leaseKey)?.['checkpoint']?.S;
  }

  shardRow(id: string, fold = 'fold') {
    return this.dynamo.leases(fold).get(`shard/${this.dynamo.label}/${id}`);
  }
}

/** Lets everything run that waits for nothing but its turn. */
const settled = () => new Promise<void>((resolve) => setImmediate(resolve));
