import {
  type AttributeValue,
  BatchGetItemCommand,
  type CreateTableCommandInput,
  DeleteItemCommand,
  GetItemCommand,
  QueryCommand,
  UpdateItemCommand,
} from '@aws-sdk/client-dynamodb';
import {
  createTable,
  type DynamoClient,
  probeTable,
  type ProbeWaits,
  refuseProblems,
  type Right,
  type TableKey,
  tableDefinition,
} from '@tidemark/driver/dynamodb';
import type { Sleeper } from '@tidemark/kernel';

const VIEWS_KEY: TableKey = [
  ['stream_id', 'S'],
  ['sk', 'S'],
];

/** The definition of the table; `aws dynamodb create-table` takes the same. No index, no stream, no time to live. */
export function viewsTable(name: string): CreateTableCommandInput {
  return tableDefinition(name, VIEWS_KEY);
}

/**
 * Makes the table and waits until it takes writes; an existing one is left as it is. For stand-ins and tests: on AWS
 * the deployment makes the table, and a worker never does.
 */
export async function createViewsTable(client: DynamoClient, name: string, sleeper: Sleeper): Promise<void> {
  await createTable(client, viewsTable(name), sleeper);
}

/** Throws `misconfigured` unless a worker can use the table: see probeTable. Writes nothing. */
export async function probeViewsTable(
  options: ProbeWaits & { readonly client: DynamoClient; readonly table: string },
): Promise<void> {
  const table = { setting: 'FOLD_VIEWS_TABLE', definition: viewsTable(options.table), rights: RIGHTS };
  refuseProblems((await probeTable(options, table)).problems);
}

/** No worker folds this stream; and if one does, no condition below can hold. */
const STREAM: AttributeValue = { S: 'tidemark probe' };
const KEY = { stream_id: STREAM, sk: { S: 'probe' } };
const NEVER = 'attribute_exists(stream_id) AND attribute_not_exists(stream_id)';

const RIGHTS: readonly Right[] = [
  {
    actions: 'dynamodb:GetItem',
    use: (client, TableName) => client.send(new GetItemCommand({ TableName, Key: KEY, ConsistentRead: true })),
  },
  {
    actions: 'dynamodb:BatchGetItem',
    use: (client, table) =>
      client.send(new BatchGetItemCommand({ RequestItems: { [table]: { Keys: [KEY], ConsistentRead: true } } })),
  },
  {
    actions: 'dynamodb:Query',
    use: (client, TableName) => {
      const ExpressionAttributeValues = { ':stream': STREAM };
      const KeyConditionExpression = 'stream_id = :stream';
      const request = { KeyConditionExpression, ExpressionAttributeValues, ConsistentRead: true, Limit: 1 };
      return client.send(new QueryCommand({ TableName, ...request }));
    },
  },
  {
    actions: 'dynamodb:UpdateItem',
    use: (client, TableName) => {
      const ExpressionAttributeValues = { ':yes': { BOOL: true } };
      const write = { UpdateExpression: 'SET probed = :yes', ExpressionAttributeValues };
      return client.send(new UpdateItemCommand({ TableName, Key: KEY, ...write, ConditionExpression: NEVER }));
    },
  },
  {
    actions: 'dynamodb:DeleteItem',
    use: (client, TableName) => client.send(new DeleteItemCommand({ TableName, Key: KEY, ConditionExpression: NEVER })),
  },
];
