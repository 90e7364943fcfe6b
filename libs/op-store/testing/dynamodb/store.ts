import { randomBytes, randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import {
  type AttributeValue,
  DynamoDBClient,
  PutItemCommand,
  ScanCommand,
  DeleteItemCommand,
  GetItemCommand,
} from '@aws-sdk/client-dynamodb';
import type { DynamoClient, DynamoCommand, SendOptions } from '@tidemark/driver/dynamodb';
import type { Clock, Random, Sleeper } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { type Op, claimSeq } from '@tidemark/wire';
import type { OpStore } from '../../index.ts';
import { conditionalBatchCases } from '../conformance/condition.ts';
import { anOp, opStoreConformance } from '../index.ts';
import type { WaitingOp } from '../../dynamodb/append-round.ts';
import { dynamoOpStore, type DynamoOpStoreOptions } from '../../dynamodb/index.ts';
import { type Item, itemKey, opItem } from '../../dynamodb/op-row.ts';
import type { HoleEnd, RoundEnd } from '../../dynamodb/report.ts';
import { createTables, type TableNames } from '../../dynamodb/tables.ts';

/** Stand-ins take any credentials, but want some. */
export const SPEC_AWS = { region: 'us-east-1', credentials: { accessKeyId: 'spec', secretAccessKey: 'spec' } };

export type SpecItem = Record<string, AttributeValue>;

/** Two tables of its own in a stand-in, for one test. */
export interface SpecTables extends TableNames {
  readonly client: DynamoDBClient;
  /** Every item of a table. */
  items(table: string): Promise<SpecItem[]>;
  put(table: string, item: SpecItem): Promise<void>;
}

const opened = new Set<DynamoDBClient>();
afterAll(() => opened.forEach((client) => client.destroy()));

export function specClient(endpoint: string, maxAttempts = 3): DynamoDBClient {
  const client = new DynamoDBClient({ ...SPEC_AWS, endpoint, maxAttempts });
  opened.add(client);
  return client;
}

export async function specTables(endpoint: string): Promise<SpecTables> {
  const client = specClient(endpoint);
  const id = randomUUID();
  const names = { opsTable: `ops_${id}`, registryTable: `registry_${id}` };
  await createTables(client, names, { sleep: async () => {} });
  return {
    ...names,
    client,
    items: async (table) => {
      const { Items = [] } = await client.send(new ScanCommand({ TableName: table, ConsistentRead: true }));
      return Items;
    },
    put: async (table, Item) => void (await client.send(new PutItemCommand({ TableName: table, Item }))),
  };
}

/** Time that passes by sleeping alone. */
export class SleptTime extends ManualTime {
  readonly slept: number[] = [];

  override async sleep(ms: number): Promise<void> {
    this.slept.push(ms);
    this.advance(ms);
  }
}

/** A stand-in answers about so much sooner than a database far away. */
const QUICKER = 8;

/** For stores that race each other for real: their waits are as much shorter as the answers are. */
export const QUICK_TIME: Clock & Sleeper = {
  now: () => Date.now(),
  monotonic: () => performance.now() * QUICKER,
  sleep: (ms, signal) => setTimeout(Math.max(0, ms) / QUICKER, undefined, { signal }).catch(() => {}),
};

// The input of any command, whose name is in its class alone.
// oxlint-disable-next-line typescript/no-explicit-any
type AnyCommand = DynamoCommand<any, any>;
export type Sent = { readonly name: string; readonly input: Readonly<Record<string, unknown>> };
/** Stands between a store and its table: passes the call on, or does not, or does something first. */
export type Between = (sent: Sent, pass: () => Promise<unknown>, options?: SendOptions) => Promise<unknown>;

/** A client that notes what is sent through it, in order. */
export class SpecClient implements DynamoClient {
  readonly sent: Sent[] = [];
  between: Between = (_, pass) => pass();
  readonly #client: DynamoClient;

  constructor(client: DynamoClient) {
    this.#client = client;
  }

  // oxlint-disable-next-line typescript/no-explicit-any
  async send(command: AnyCommand, options?: SendOptions): Promise<any> {
    const sent = { name: command.constructor.name.replace(/Command$/, ''), input: command.input };
    this.sent.push(sent);
    // Passed on without its signal: a test may send it when nobody waits any more.
    return this.between(sent, () => this.#client.send(command), options);
  }

  /** How many of each were sent since the last time. */
  counts(): Record<string, number> {
    const counts: Record<string, number> = {};
    for (const { name } of this.sent.splice(0)) counts[name] = (counts[name] ?? 0) + 1;
    return counts;
  }
}

export interface OpenedStore {
  readonly store: OpStore;
  readonly options: DynamoOpStoreOptions;
  readonly client: SpecClient;
  readonly time: SleptTime;
  readonly rounds: RoundEnd[];
  readonly holes: (readonly [HoleEnd, number])[];
  readonly logged: { readonly level: 'info' | 'warn'; readonly fields: object; readonly message: string }[];
  collisions: number;
}

let handles = 0;

/**
 * Has seeded delays, but bytes that never repeat. The bytes become the tokens of transactions, which a server remembers
 * for ten minutes, also those of other spec files and runs.
 */
export function randomForServer(): Random {
  const seeded = new SeededRandom(++handles);
  return { fraction: () => seeded.fraction(), bytes: (count) => randomBytes(count) };
}

/** Tables of its own in a stand-in, with whatever is opened on them. */
export class SpecStore {
  readonly tables: SpecTables;

  constructor(tables: SpecTables) {
    this.tables = tables;
  }

  static async make(endpoint: string): Promise<SpecStore> {
    return new SpecStore(await specTables(endpoint));
  }

  /** Another handle, as another process would open. */
  open(options: Partial<DynamoOpStoreOptions> = {}): OpenedStore {
    const client = new SpecClient(options.client ?? this.tables.client);
    const time = new SleptTime();
    const opened: Omit<OpenedStore, 'store' | 'options'> = {
      client,
      time,
      rounds: [],
      holes: [],
      logged: [],
      collisions: 0,
    };
    const all: DynamoOpStoreOptions = {
      table: this.tables.opsTable,
      clock: time,
      sleeper: time,
      random: randomForServer(),
      log: {
        info: (fields, message) => void opened.logged.push({ level: 'info', fields, message }),
        warn: (fields, message) => void opened.logged.push({ level: 'warn', fields, message }),
      },
      metrics: {
        round: (end) => void opened.rounds.push(end),
        hole: (end, seqs) => void opened.holes.push([end, seqs]),
        collision: () => void opened.collisions++,
      },
      ...options,
      client,
    };
    return Object.assign(opened, { store: dynamoOpStore(all), options: all });
  }

  put(item: Item): Promise<void> {
    return this.tables.put(this.tables.opsTable, item);
  }

  /** As an older writer would have left it: no claim, no counter. */
  plant(stream: string, seq: bigint, op: Op): Promise<void> {
    // What stands in `extra` is planted as it is, even where a writer would have left it out.
    return this.put({ ...opItem(stream, seq, op), extra: { S: op.extra } });
  }

  plantCounter(stream: string, next: bigint): Promise<void> {
    return this.put({ ...itemKey(stream, 0n), next_seq: { N: String(next) } });
  }

  async item(stream: string, seq: bigint): Promise<Item | undefined> {
    const command = new GetItemCommand({
      TableName: this.tables.opsTable,
      Key: itemKey(stream, seq),
      ConsistentRead: true,
    });
    return (await this.tables.client.send(command)).Item;
  }

  async remove(stream: string, seq: bigint): Promise<void> {
    const command = new DeleteItemCommand({ TableName: this.tables.opsTable, Key: itemKey(stream, seq) });
    await this.tables.client.send(command);
  }

  async counter(stream: string): Promise<string | undefined> {
    return (await this.item(stream, 0n))?.['next_seq']?.N;
  }
}

/** An op that waits, of a few bytes. */
export function aWaitingOp(opId: string, waiting: Partial<WaitingOp> = {}): WaitingOp {
  return { op: anOp({ opId }), claimSeq: claimSeq(opId), units: 4, isClaimed: true, ...waiting };
}

/** Writers of some cases race for many seconds on a slow machine. */
const RACING = { clock: QUICK_TIME, sleeper: QUICK_TIME, contentionRounds: 10_000 };

/** A test for each case of the contract. */
export function conformsInDynamodb(options: Partial<DynamoOpStoreOptions> = {}): void {
  const dynamodbTest = serverTests('dynamodb');
  // With rounds of one op these are refused as too large.
  const refused = options.maxOpsPerRound === 1 ? conditionalBatchCases : [];
  for (const { title, run } of opStoreConformance.filter((testCase) => !refused.includes(testCase)))
    dynamodbTest(
      title,
      async ({ endpoint }) => {
        const spec = await SpecStore.make(endpoint);
        await run({
          open: async () => spec.open({ ...RACING, ...options }).store,
          plant: (stream, seq, op) => spec.plant(stream, seq, op),
        });
      },
      120_000,
    );
}
