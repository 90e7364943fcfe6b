import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { DynamoDBClient, ScanCommand } from '@aws-sdk/client-dynamodb';
import { serverTests } from '@tidemark/tools-services/testing';
import pg from 'pg';
import { dynamodbFoldEnv } from '../testing/fold-tables.ts';
import { Launcher, newSite, TIDEMARK } from '../testing/launcher.ts';
import { ServiceProcess } from '../testing/service-process.ts';
import { correctsAnImport, erasesRejectsWithTable, EraseSite } from './erase-site.ts';

const MS_MAX = 180_000;
jest.setTimeout(MS_MAX);

async function withTwoWorkers(settings: Record<string, string>, stored: () => Promise<string>): Promise<void> {
  const at = await EraseSite.start(settings);
  const second = new ServiceProcess('fold-worker', { ...at.env, FOLD_ADDR: '127.0.0.1:0' });
  try {
    await second.listening();
    await correctsAnImport(at, stored);
    await erasesRejectsWithTable(at);
  } finally {
    await Promise.all([second.destroy(), at.remove()]);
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

test('SEC-1: the administrator of a tenant can erase its table, and a writer cannot', async () => {
  const site = await newSite();
  const tokenFor = async (actions: string) => {
    const args = `token --json --name ${actions.slice(0, 4)} --tenants 0 --actions ${actions}`.split(' ');
    return JSON.parse((await new Launcher(site, args, TIDEMARK).ended).stdout) as { token: string; entry: object };
  };
  const [admin, writer] = [await tokenFor('admin,read'), await tokenFor('write,read')];
  const file = path.join(site.folder, 'tokens.json');
  writeFileSync(file, JSON.stringify({ tokens: [admin.entry, writer.entry] }));
  const at = await EraseSite.start({ TIDEMARK_AUTH: 'tokens', TIDEMARK_TOKENS_FILE: file });
  try {
    at.env.TIDEMARK_TOKEN = writer.token;
    await at.load('ride_no,customer,minutes\nr1,Ana,10\n');
    const refused = await at.tidemark('erase rides --yes');
    expect(refused).toMatchObject({ code: 4, stdout: '', stderr: expect.stringContaining('nothing was erased') });
    at.env.TIDEMARK_TOKEN = admin.token;
    expect(await at.tidemark('erase rides --yes')).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('ids (1)'),
    });
  } finally {
    await at.remove();
    site.remove();
  }
});
