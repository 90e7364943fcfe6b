import { serverTests } from '@tidemark/tools-services/testing';
import { viewsConformance } from '../testing/index.ts';
import { dynamoViews } from './index.ts';
import { specTable } from '../testing/dynamodb/table.ts';

const dynamodbTest = serverTests('dynamodb');

describe('views in DynamoDB', () => {
  for (const { title, run } of viewsConformance) {
    dynamodbTest(title, async ({ endpoint }) => {
      const { client, table } = await specTable(endpoint);
      await run({ open: async () => dynamoViews({ client, table }), emptyStream: 'refused' });
    });
  }
});
