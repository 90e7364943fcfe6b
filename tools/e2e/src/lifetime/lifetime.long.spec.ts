import { serverTests } from '@tidemark/tools-services/testing';
import { eagerRetention, killLoop, onDynamodb } from '../testing/lifetime-drill.ts';
import { postgresPlace } from '../testing/lifetime-places.ts';
import { buildServices } from '../testing/service-process.ts';

const postgresTest = serverTests('postgres');
const dynamodbTest = serverTests('dynamodb');
beforeAll(buildServices, 120_000);

test('LIF-3: 25 kills of a relay that cuts a log in SQLite', () => killLoop(eagerRetention(), 25), 1_800_000);

postgresTest(
  'LIF-3: the same in Postgres',
  async ({ endpoint }) =>
    killLoop({ ...eagerRetention(), RELAY_STORE: 'postgres', DATABASE_URL: (await postgresPlace(endpoint)).url }, 25),
  1_800_000,
);

dynamodbTest(
  'LIF-3: 5 kills on DynamoDB',
  async ({ endpoint }) => killLoop((await onDynamodb(endpoint)).env, 5, 100),
  1_800_000,
);
