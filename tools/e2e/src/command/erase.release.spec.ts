import { DynamoDBClient, ScanCommand } from '@aws-sdk/client-dynamodb';
import { serverTests } from '@tidemark/tools-services/testing';
import pg from 'pg';
import { dynamodbFoldEnv } from '../testing/fold-tables.ts';
import { ServiceProcess } from '../testing/service-process.ts';
import { correctsAnImport, EraseSite } from './erase-site.ts';

const MS_MAX = 180_000;
jest.setTimeout(MS_MAX);

async function withTwoWorkers(settings: Record<string, string>, stored: () => Promise<string>): Promise<void> {
  const at = await EraseSite.start(settings);
  const second = new ServiceProcess('fold-worker', { ...at.site.env, FOLD_ADDR: '127.0.0.1:0' });
  try {
    await second.listening();
    await correctsAnImport(at, stored);
  } finally {
    await Promise.all([second.destroy(), at.stop()]);
  }
}

serverTests('postgres')(
  'ERA-1, ERA-3: a wrong import is erased and corrected on Postgres, with two workers',
  async ({ endpoint }) => {
    const pool = new pg.Pool({ connectionString: endpoint });
    const stored = async () => JSON.stringify((await pool.query('SELECT id, value FROM view_cells')).rows);
    await withTwoWorkers({ TIDEMARK_STORE: 'postgres', DATABASE_URL: endpoint }, stored).finally(() => pool.end());
  },
  MS_MAX,
);

serverTests('dynamodb')(
  'ERA-1, ERA-3: a wrong import is erased and corrected on DynamoDB, with two workers',
  async ({ endpoint }) => {
    const settings = await dynamodbFoldEnv(endpoint);
    const credentials = { accessKeyId: 'e2e', secretAccessKey: 'e2e' };
    const client = new DynamoDBClient({ endpoint, region: 'us-east-1', credentials });
    const scan = new ScanCommand({ TableName: settings.FOLD_VIEWS_TABLE, ConsistentRead: true });
    const stored = async () => JSON.stringify((await client.send(scan)).Items?.map(({ sk }) => sk));
    await withTwoWorkers(settings, stored).finally(() => client.destroy());
  },
  MS_MAX,
);
