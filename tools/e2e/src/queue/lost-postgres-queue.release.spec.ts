import { rmSync } from 'node:fs';
import path from 'node:path';
import { serverTests } from '@tidemark/tools-services/testing';
import { query } from '../testing/postgres-address.ts';
import { buildServices } from '../testing/service-process.ts';
import {
  QueueSite,
  expectErasedAfter,
  expectNewEventsAfter,
  expectRepeatsAfter,
  expectRepeatsAfterCopy,
} from './queue-site.ts';

const postgresTest = serverTests('postgres');
const MS_MAX = 120_000;

beforeAll(buildServices, MS_MAX);

async function newDatabase(endpoint: string, name: string): Promise<string> {
  await query(endpoint, `CREATE DATABASE ${name}`);
  return Object.assign(new URL(endpoint), { pathname: name }).href;
}

postgresTest(
  'BRK-10: repeats are stored after the tables of the queue were emptied',
  async ({ endpoint }) => {
    const url = await newDatabase(endpoint, 'emptied');
    await using site = new QueueSite({ TIDEMARK_STORE: 'postgres', DATABASE_URL: url });
    await expectRepeatsAfter(site, async () => {
      await site.stop(['ingest']);
      await query(url, 'TRUNCATE queue_queues, queue_batches, queue_consumers, queue_places, queue_leases');
      await site.start('ingest');
    });
  },
  MS_MAX,
);

postgresTest(
  'BRK-9: new events without an id are stored once after the queue went back to a copy',
  async ({ endpoint }) => {
    await using site = new QueueSite({
      TIDEMARK_BROKER: 'postgres',
      DATABASE_URL: await newDatabase(endpoint, 'used'),
    });
    const replace = async (from: string, to: string): Promise<void> => {
      await site.stop();
      await query(endpoint, `DROP DATABASE IF EXISTS ${to}`, `CREATE DATABASE ${to} TEMPLATE ${from}`);
      await site.start('ingest', 'relay', 'fold-worker');
    };
    await expectNewEventsAfter(site, () => replace('used', 'older').then(() => () => replace('older', 'used')));
  },
  MS_MAX,
);

postgresTest(
  'BRK-10: repeats are stored after an older database was put beside newer ids',
  async ({ endpoint }) => {
    await using site = new QueueSite({
      TIDEMARK_BROKER: 'postgres',
      DATABASE_URL: await newDatabase(endpoint, 'live'),
    });
    await expectRepeatsAfterCopy(site, async () => {
      await query(endpoint, 'CREATE DATABASE copied TEMPLATE live');
      return () => query(endpoint, 'DROP DATABASE live', 'ALTER DATABASE copied RENAME TO live');
    });
  },
  MS_MAX,
);

postgresTest(
  'BRK-10: repeats are stored after an embedded queue was deleted beside ids in Postgres',
  async ({ endpoint }) => {
    await using site = new QueueSite({ INGEST_DEDUPE: 'postgres', DATABASE_URL: await newDatabase(endpoint, 'ids') });
    await expectRepeatsAfter(site, async () => {
      await site.stop(['ingest']);
      rmSync(path.join(site.folder, 'queue'), { recursive: true });
      await site.start('ingest');
    });
  },
  MS_MAX,
);

postgresTest(
  'ERA-1: erased events do not return from Postgres to a consumer that joins later',
  async ({ endpoint }) => {
    const url = await newDatabase(endpoint, 'erased');
    await using site = new QueueSite({ TIDEMARK_STORE: 'postgres', DATABASE_URL: url });
    await expectErasedAfter(site, () => query(url, "UPDATE queue_consumers SET name = 'former'"));
  },
  MS_MAX,
);
