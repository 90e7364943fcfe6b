import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { SeededRandom } from '@tidemark/kernel/testing';
import { systemSleeper } from '@tidemark/service-kit';
import { serverTests } from '@tidemark/tools-services/testing';
import type { Views } from '@tidemark/views';
import { connectDynamodbViews } from '@tidemark/views/dynamodb';
import { connectPostgresViews } from '@tidemark/views/postgres';
import { connectSqliteViews } from '@tidemark/views/sqlite';
import { dynamodbFoldEnv } from '../testing/fold-tables.ts';
import { TITLE, compareWithRollups } from './random-rollups.ts';

const TIMEOUT_MS = 600_000;

const compareOn = (views: Views, seeds: number): Promise<void> =>
  compareWithRollups(views, seeds, 30).finally(() => views.close());

test(
  `${TITLE}, on SQLite`,
  async () => {
    const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-rollups-'));
    const views = await connectSqliteViews({ file: path.join(folder, 'views.sqlite') });
    await compareOn(views, 60).finally(() => rmSync(folder, { recursive: true }));
  },
  TIMEOUT_MS,
);

serverTests('postgres')(
  `${TITLE}, on Postgres`,
  async ({ endpoint }) => compareOn(await connectPostgresViews({ url: endpoint, warn() {} }), 18),
  TIMEOUT_MS,
);

serverTests('dynamodb')(
  `${TITLE}, on DynamoDB`,
  async ({ endpoint }) => {
    const table = (await dynamodbFoldEnv(endpoint))['FOLD_VIEWS_TABLE']!;
    const place = { endpoint, region: 'us-east-1', credentials: { accessKeyId: 'e2e', secretAccessKey: 'e2e' } };
    const views = await connectDynamodbViews({ ...place, table, sleeper: systemSleeper, random: new SeededRandom(2) });
    await compareOn(views, 6);
  },
  TIMEOUT_MS,
);
