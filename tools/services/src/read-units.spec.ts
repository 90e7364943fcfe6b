import { DynamoDB } from '@aws-sdk/client-dynamodb';
import { startFaultProxy } from './fault-proxy.ts';
import { countReadUnits } from './read-units.ts';
import { serverTests } from './testing.ts';

serverTests('dynamodb')('reads are counted by the size of whole items, whatever they return', async ({ endpoint }) => {
  const proxy = await startFaultProxy(endpoint);
  const credentials = { accessKeyId: 'spec', secretAccessKey: 'spec' };
  const client = new DynamoDB({ endpoint: proxy.endpoint, region: 'us-east-1', credentials });
  const units: number[] = [];
  proxy.add(countReadUnits((read) => units.push(read)));
  const TableName = `units_${crypto.randomUUID()}`;
  const Keys = ['a', 'b'].map((S) => ({ pk: { S } }));
  const read = { TableName, ConsistentRead: true, ProjectionExpression: 'pk' };
  try {
    await client.createTable({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      KeySchema: [{ AttributeName: 'pk', KeyType: 'HASH' }],
      AttributeDefinitions: [{ AttributeName: 'pk', AttributeType: 'S' }],
    });
    for (const key of Keys) await client.putItem({ TableName, Item: { ...key, text: { S: 'x'.repeat(5000) } } });
    await client.getItem({ ...read, Key: Keys[0] });
    await client.getItem({ ...read, Key: { pk: { S: 'none' } } });
    await client.scan(read);
    await client.batchGetItem({ RequestItems: { [TableName]: { Keys, ConsistentRead: true } } });
    await client.batchGetItem({
      RequestItems: { [TableName]: { Keys: ['x', 'y'].map((S) => ({ pk: { S } })), ConsistentRead: true } },
    });
    await client.transactGetItems({ TransactItems: [{ Get: { TableName, Key: Keys[0] } }] });
    expect(units).toEqual([2, 1, 3, 4, 2, 4]);
  } finally {
    client.destroy();
    await proxy.close();
  }
});
