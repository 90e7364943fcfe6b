import { serverTests } from '@tidemark/tools-services/testing';
import { dynamodbFoldEnv } from '../testing/fold-tables.ts';
import { livesWithoutDocuments } from './without-documents.ts';

const MS_MAX = 180_000;

test(
  'TOT-4: a table without documents counts, is verified and erased, and gets them back',
  () => livesWithoutDocuments(),
  MS_MAX,
);

serverTests('postgres')(
  'TOT-4: a table lives without documents on Postgres',
  ({ endpoint }) => livesWithoutDocuments({ TIDEMARK_STORE: 'postgres', DATABASE_URL: endpoint }),
  MS_MAX,
);

serverTests('dynamodb')(
  'TOT-4: a table lives without documents on DynamoDB',
  async ({ endpoint }) => livesWithoutDocuments(await dynamodbFoldEnv(endpoint)),
  MS_MAX,
);
