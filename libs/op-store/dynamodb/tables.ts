import {
  type AttributeValue,
  DescribeContinuousBackupsCommand,
  GetItemCommand,
  QueryCommand,
  ScanCommand,
  type TransactWriteItem,
  TransactWriteItemsCommand,
  UpdateTimeToLiveCommand,
} from '@aws-sdk/client-dynamodb';
import { deniedAction } from '@tidemark/driver/aws';
import {
  createTable,
  type DynamoClient,
  missingRights,
  probeTable,
  type ProbeWaits,
  refuseProblems,
  type Right,
  type TableKey,
  tableDefinition,
} from '@tidemark/driver/dynamodb';
import { Fault, type Sleeper } from '@tidemark/kernel';

/** The two tables of a relay; any number of relays share them (RLY-18). */
export interface TableNames {
  /** Ops, claims and counters: `stream_id`, `seq`. */
  readonly opsTable: string;
  /** Prefixes and presence: `stream_id`, `sk`. */
  readonly registryTable: string;
}

export const OPS_KEY: TableKey = [
  ['stream_id', 'S'],
  ['seq', 'N'],
];
export const REGISTRY_KEY: TableKey = [
  ['stream_id', 'S'],
  ['sk', 'S'],
];

/** Lets the table delete machines that were not seen for long; nothing depends on it. */
const TTL_ATTRIBUTE = 'expires_at';

/**
 * Makes both tables and waits until they take writes; an existing one is left as it is. For stand-ins and tests: on AWS
 * the deployment makes the tables, and a relay never does.
 */
export async function createTables(client: DynamoClient, names: TableNames, sleeper: Sleeper): Promise<void> {
  await createTable(client, tableDefinition(names.opsTable, OPS_KEY), sleeper);
  const isNew = await createTable(client, tableDefinition(names.registryTable, REGISTRY_KEY), sleeper);
  if (!isNew) return;
  const TimeToLiveSpecification = { Enabled: true, AttributeName: TTL_ATTRIBUTE };
  await client.send(new UpdateTimeToLiveCommand({ TableName: names.registryTable, TimeToLiveSpecification }));
}

type ProbeOptions = ProbeWaits & { readonly client: DynamoClient };

/**
 * Throws `misconfigured` unless a relay can work on both tables: see probeTable. It names every setting, table and
 * action that is wrong. Writes nothing.
 */
export async function probeTables(options: ProbeOptions & TableNames & { readonly cuts?: boolean }): Promise<void> {
  const ops = await probeTable(options, {
    setting: 'RELAY_DYNAMODB_TABLE',
    definition: tableDefinition(options.opsTable, OPS_KEY),
    rights: [...OPS_RIGHTS, ...(options.cuts ? [scan, remove(PROBED_SEQ)] : [])],
  });
  const registry = await probeTable(options, {
    setting: 'RELAY_DYNAMODB_REGISTRY_TABLE',
    definition: tableDefinition(options.registryTable, REGISTRY_KEY),
    rights: [...REGISTRY_RIGHTS, ...(options.cuts ? [remove(PROBED_SK)] : [])],
  });
  refuseProblems([...ops.problems, ...registry.problems]);
}

/** See OpStore.assertErasable. Only a relay that cuts has segments to delete from the registry. */
export async function probeDeletes(options: ProbeOptions & TableNames & { readonly cuts?: boolean }): Promise<void> {
  const probe = async (table: string, { actions, use }: Right): Promise<void> => {
    const right = { actions, use: () => use(options.client, table) };
    const [problem] = await missingRights(options, `the table "${table}"`, [right]);
    if (problem === undefined) return;
    throw new Fault('misconfigured', `nothing was erased: ${problem}`, { permission: deniedAction(problem) });
  };
  await probe(options.opsTable, remove(PROBED_SEQ));
  if (options.cuts) await probe(options.registryTable, remove(PROBED_SK));
}

/** Probes the ops table for a service that only reads it. `setting` is the setting that names the table. */
export async function probeToRead(options: ProbeOptions, table: string, setting: string): Promise<void> {
  const definition = tableDefinition(table, OPS_KEY);
  refuseProblems((await probeTable(options, { setting, definition, rights: LOG_RIGHTS })).problems);
}

/** Probes the registry of a log that has floors or timelines. */
export async function probeRegistry(
  options: ProbeOptions & { readonly registers?: boolean },
  table: string,
  setting: string,
): Promise<void> {
  const needed = options.registers ? REGISTRY_RIGHTS : [query, get(PROBED_SK)];
  const rights = needed.map(({ actions, use }) => ({ actions, use: () => use(options.client, table) }));
  const problems = await missingRights(options, `the table "${table}"`, rights);
  refuseProblems(problems.map((problem) => `${setting}: the log has retention or was restored, and ${problem}`));
}

/**
 * Warns when a table has no point-in-time recovery. Logs nothing where this cannot be checked, as without the right.
 */
export async function warnWithoutRecovery({
  client,
  opsTable,
  registryTable,
  log,
}: ProbeOptions & TableNames): Promise<void> {
  const isOff = async (TableName: string): Promise<boolean> => {
    const { ContinuousBackupsDescription: backups } = await client.send(
      new DescribeContinuousBackupsCommand({ TableName }),
    );
    return backups?.PointInTimeRecoveryDescription?.PointInTimeRecoveryStatus === 'DISABLED';
  };
  for (const table of [opsTable, registryTable])
    if (await isOff(table).catch(() => false))
      log?.warn(
        { table },
        'point-in-time recovery is off: a lost table could not be restored (aws dynamodb update-continuous-backups)',
      );
}

type Key = Readonly<Record<string, AttributeValue>>;

/** No client writes this stream; and if one does, no condition below can hold. */
const STREAM: AttributeValue = { S: 'tidemark probe' };
const PROBED_SEQ: Key = { seq: { N: '1' } };
const PROBED_SK: Key = { sk: { S: 'probe' } };
const NEVER = 'attribute_exists(stream_id) AND attribute_not_exists(stream_id)';

const get = (rest: Key): Right => ({
  actions: 'dynamodb:GetItem',
  use: (client, TableName) =>
    client.send(new GetItemCommand({ TableName, Key: { stream_id: STREAM, ...rest }, ConsistentRead: true })),
});

const query: Right = {
  actions: 'dynamodb:Query',
  use: (client, TableName) => {
    const ExpressionAttributeValues = { ':stream': STREAM };
    const KeyConditionExpression = 'stream_id = :stream';
    return client.send(new QueryCommand({ TableName, KeyConditionExpression, ExpressionAttributeValues, Limit: 1 }));
  },
};

/** DynamoDB checks the right to each action of a transaction before any condition. */
const transact = (actions: string, items: (table: string) => TransactWriteItem[]): Right => ({
  actions,
  use: (client, table) => client.send(new TransactWriteItemsCommand({ TransactItems: items(table) })),
});

const put = (TableName: string, rest: Key): TransactWriteItem => ({
  Put: { TableName, Item: { stream_id: STREAM, ...rest }, ConditionExpression: NEVER },
});

const remove = (rest: Key): Right =>
  transact('dynamodb:DeleteItem', (TableName) => [
    { Delete: { TableName, Key: { stream_id: STREAM, ...rest }, ConditionExpression: NEVER } },
  ]);

const scan: Right = {
  actions: 'dynamodb:Scan',
  use: (client, TableName) => client.send(new ScanCommand({ TableName, Limit: 1 })),
};

/** The rights that reading ops needs. */
const LOG_RIGHTS: readonly Right[] = [query, get({ seq: { N: '0' } })];

/** The rights that pushes and pulls need. */
const OPS_RIGHTS: readonly Right[] = [
  ...LOG_RIGHTS,
  transact('dynamodb:PutItem, dynamodb:UpdateItem or dynamodb:ConditionCheckItem', (TableName) => [
    put(TableName, { seq: { N: '2' } }),
    {
      Update: {
        TableName,
        Key: { stream_id: STREAM, seq: { N: '0' } },
        UpdateExpression: 'SET next_seq = :seq',
        ConditionExpression: NEVER,
        ExpressionAttributeValues: { ':seq': { N: '0' } },
      },
    },
    { ConditionCheck: { TableName, Key: { stream_id: STREAM, seq: { N: '1' } }, ConditionExpression: NEVER } },
  ]),
];

/** The rights that prefixes and presence need. */
const REGISTRY_RIGHTS: readonly Right[] = [
  query,
  get(PROBED_SK),
  transact('dynamodb:PutItem', (table) => [put(table, PROBED_SK)]),
];
