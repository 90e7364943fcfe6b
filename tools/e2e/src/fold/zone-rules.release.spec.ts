import { SeededRandom } from '@tidemark/kernel/testing';
import { systemSleeper } from '@tidemark/service-kit';
import { serverTests } from '@tidemark/tools-services/testing';
import { connectDynamodbViews } from '@tidemark/views/dynamodb';
import { connectPostgresViews } from '@tidemark/views/postgres';
import { dynamodbFoldEnv } from '../testing/fold-tables.ts';
import { TIMEOUT_MS, TITLE, checkZoneRules } from './zone-rules.ts';

serverTests('postgres')(
  `${TITLE}, on Postgres`,
  async ({ endpoint }) => checkZoneRules(await connectPostgresViews({ url: endpoint, warn() {} })),
  TIMEOUT_MS,
);

serverTests('dynamodb')(
  `${TITLE}, on DynamoDB`,
  async ({ endpoint }) => {
    const table = (await dynamodbFoldEnv(endpoint))['FOLD_VIEWS_TABLE']!;
    const place = { endpoint, region: 'us-east-1', credentials: { accessKeyId: 'e2e', secretAccessKey: 'e2e' } };
    const random = new SeededRandom(2);
    await checkZoneRules(await connectDynamodbViews({ ...place, table, sleeper: systemSleeper, random }));
  },
  TIMEOUT_MS,
);
