import {
  type AttributeValue,
  type CreateTableCommandInput,
  DeleteItemCommand,
  DescribeTableCommand,
  GetItemCommand,
  PutItemCommand,
  QueryCommand,
  ScanCommand,
  type TableDescription,
  UpdateTableCommand,
} from '@aws-sdk/client-dynamodb';
import { DescribeStreamCommand, GetRecordsCommand, GetShardIteratorCommand } from '@aws-sdk/client-dynamodb-streams';
import {
  createTable,
  type DynamoClient,
  missingRights,
  probeTable,
  type ProbeWaits,
  refuseProblems,
  retryThrottled,
  type Right,
  type TableKey,
  tableDefinition,
  waitForTable,
} from '@tidemark/driver/dynamodb';
import type { Sleeper } from '@tidemark/kernel';
import { CONTROL_KEY, controlOf, LeaseTable, otherTable } from './lease-table.ts';
import type { StreamsClient } from './shard.ts';

/** The key of the relay's table: a stream, and the position in it. */
export const OPS_KEY = [
  ['stream_id', 'S'],
  ['seq', 'N'],
] as const satisfies TableKey;
/** The key of the leases table: a fold's name, and what is leased. */
export const LEASES_KEY = [
  ['fold', 'S'],
  ['leaseKey', 'S'],
] as const satisfies TableKey;

/**
 * The definition of the leases table; `aws dynamodb create-table` takes the same. It needs no stream, index or time to
 * live.
 */
export function leasesTable(name: string): CreateTableCommandInput {
  return tableDefinition(name, LEASES_KEY);
}

/**
 * Makes the table and waits until it takes writes; an existing one is left as it is. It is meant for stand-ins and
 * tests.
 */
export async function createLeasesTable(client: DynamoClient, name: string, sleeper: Sleeper): Promise<void> {
  await createTable(client, leasesTable(name), sleeper);
}

/**
 * Enables the stream of a table, and waits for it; an enabled one stays as it is. It is meant for stand-ins and tests.
 */
export async function enableStream(client: DynamoClient, table: string, sleeper: Sleeper): Promise<void> {
  const { Table } = await client.send(new DescribeTableCommand({ TableName: table }));
  if (Table?.StreamSpecification?.StreamEnabled !== true) {
    const StreamSpecification = { StreamEnabled: true, StreamViewType: 'NEW_IMAGE' as const };
    await client.send(new UpdateTableCommand({ TableName: table, StreamSpecification }));
  }
  const isOn = ({ TableStatus, StreamSpecification, LatestStreamArn }: TableDescription) =>
    TableStatus === 'ACTIVE' && StreamSpecification?.StreamEnabled === true && LatestStreamArn !== undefined;
  await waitForTable(client, table, sleeper, isOn);
}

export interface FeedProbeOptions extends ProbeWaits {
  readonly client: DynamoClient;
  readonly streams: StreamsClient;
  readonly opsTable: string;
  readonly leasesTable: string;
  /** The name of the fold. */
  readonly name: string;
}

/**
 * Throws `misconfigured` unless a worker can follow these tables: see probeTable. The ops table must have a stream, and
 * the fold's name must not be that of a fold of another table. Writes nothing.
 */
export async function probe(options: FeedProbeOptions): Promise<void> {
  refuseProblems([...(await opsProblems(options)), ...(await leasesProblems(options))]);
}

async function opsProblems(options: FeedProbeOptions): Promise<readonly string[]> {
  const setting = 'FOLD_OPS_TABLE';
  const definition = tableDefinition(options.opsTable, OPS_KEY);
  const { problems, table } = await probeTable(options, { setting, definition, rights: OPS_RIGHTS });
  if (table === null) return problems;
  const { LatestStreamArn: arn, StreamSpecification } = table;
  if (arn === undefined || StreamSpecification?.StreamEnabled !== true) {
    const what = `the table "${options.opsTable}" has no stream: enable DynamoDB Streams, with any view type`;
    return [...problems, `${setting}: ${what}`];
  }
  const missing = await missingRights(options, `the stream "${arn}"`, streamRights(options.streams, arn));
  return [...problems, ...missing.map((problem) => `${setting}: ${problem}`)];
}

async function leasesProblems(options: FeedProbeOptions): Promise<readonly string[]> {
  const { client, leasesTable: table, opsTable, name } = options;
  const leases = { setting: 'FOLD_LEASES_TABLE', definition: leasesTable(table), rights: LEASES_RIGHTS };
  const { problems } = await probeTable(options, leases);
  if (problems.length > 0) return problems;
  const control = () => new LeaseTable(client, table, name).row(CONTROL_KEY);
  const row = await retryThrottled(options, `the table "${table}"`, control);
  const followed = controlOf(row ?? undefined)?.opsTable ?? opsTable;
  return followed === opsTable ? [] : [otherTable(name, followed, opsTable)];
}

type Key = Record<string, AttributeValue>;

const query = (name: string): Right => ({
  actions: 'dynamodb:Query',
  use: (client, TableName) =>
    client.send(
      new QueryCommand({
        TableName,
        KeyConditionExpression: `${name} = :probe`,
        ExpressionAttributeValues: { ':probe': { S: 'tidemark probe' } },
        Limit: 1,
      }),
    ),
});

const get = (Key: Key): Right => ({
  actions: 'dynamodb:GetItem',
  use: (client, TableName) => client.send(new GetItemCommand({ TableName, Key, ConsistentRead: true })),
});

const OPS_ITEM: Key = { stream_id: { S: 'tidemark probe' }, seq: { N: '0' } };
const LEASE: Key = { fold: { S: 'tidemark probe' }, leaseKey: { S: 'probe' } };
const NEVER = 'attribute_exists(leaseKey) AND attribute_not_exists(leaseKey)';

/** The rights that a census needs. */
const OPS_RIGHTS: readonly Right[] = [
  query('stream_id'),
  get(OPS_ITEM),
  { actions: 'dynamodb:Scan', use: (client, TableName) => client.send(new ScanCommand({ TableName, Limit: 1 })) },
];

const LEASES_RIGHTS: readonly Right[] = [
  query('fold'),
  get(LEASE),
  {
    actions: 'dynamodb:PutItem',
    use: (client, TableName) => client.send(new PutItemCommand({ TableName, Item: LEASE, ConditionExpression: NEVER })),
  },
  {
    actions: 'dynamodb:DeleteItem',
    use: (client, TableName) =>
      client.send(new DeleteItemCommand({ TableName, Key: LEASE, ConditionExpression: NEVER })),
  },
];

function streamRights(streams: StreamsClient, StreamArn: string) {
  const firstShard = async (): Promise<string | undefined> => {
    const { StreamDescription } = await streams.send(new DescribeStreamCommand({ StreamArn, Limit: 1 }));
    return StreamDescription?.Shards?.[0]?.ShardId;
  };
  /** Undefined while there is no shard: a right that cannot be tried does not count as missing. */
  const iterator = async (): Promise<string | undefined> => {
    const ShardId = await firstShard().catch(() => undefined);
    if (ShardId === undefined) return undefined;
    const command = new GetShardIteratorCommand({ StreamArn, ShardId, ShardIteratorType: 'TRIM_HORIZON' });
    return (await streams.send(command).catch(unlessTrimmed))?.ShardIterator;
  };
  const records = async (): Promise<void> => {
    const ShardIterator = await iterator().catch(() => undefined);
    if (ShardIterator === undefined) return;
    await streams.send(new GetRecordsCommand({ ShardIterator, Limit: 1 })).catch(unlessTrimmed);
  };
  return [
    { actions: 'dynamodb:DescribeStream', use: firstShard },
    { actions: 'dynamodb:GetShardIterator', use: iterator },
    { actions: 'dynamodb:GetRecords', use: records },
  ];
}

/** That a shard was trimmed meanwhile does not tell anything about rights. */
function unlessTrimmed(thrown: Error): undefined {
  if (!/^(TrimmedDataAccess|ExpiredIterator|ResourceNotFound)Exception$/.test(thrown.name)) throw thrown;
}
