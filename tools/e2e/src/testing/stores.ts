// What an operator does with the tools of the stores: create, dump and restore databases.
import { randomBytes } from 'node:crypto';
import { PutItemCommand, paginateScan } from '@aws-sdk/client-dynamodb';
import { dumpAndRestore } from '@tidemark/tools-services';
import pg from 'pg';
import type { Deployment, PutBack } from './deployment.ts';
import type { Store } from '../model/model.ts';
import type { Servers } from './servers.ts';

const newName = (): string => `m${randomBytes(5).toString('hex')}`;

/** The settings that choose a store for everything. */
export function settingsOf(store: Store, { nats }: Servers): NodeJS.ProcessEnv {
  const beside = store === 'sqlite' ? 'embedded' : store;
  const queue = store === 'dynamodb' ? { TIDEMARK_BROKER: 'nats', NATS_URL: nats } : { TIDEMARK_BROKER: beside };
  return { RELAY_STORE: store, FOLD_OP_STORE: store, FOLD_VIEWS: store, INGEST_DEDUPE: beside, ...queue };
}

export async function createStore(site: Deployment, store: Store): Promise<void> {
  if (store === 'postgres') site.set({ DATABASE_URL: await newDatabase(site.servers) });
  if (store !== 'dynamodb') return;
  site.set({ DYNAMODB_ENDPOINT: site.servers.dynamodb, INGEST_DEDUPE_TABLE: `${newName()}_dedupe` });
  // The emulator is slower than DynamoDB.
  site.set({ INGEST_DEDUPE_TIMEOUT_MS: '20000' });
  await newTables(site, false);
}

async function newDatabase({ postgres }: Servers): Promise<string> {
  const [name, client] = [newName(), new pg.Client(postgres)];
  await client.connect();
  await client.query(`CREATE DATABASE ${name}`).finally(() => client.end());
  return Object.assign(new URL(postgres), { pathname: name }).href;
}

async function newTables(site: Deployment, keepsViews: boolean): Promise<void> {
  const name = newName();
  site.set({
    RELAY_DYNAMODB_TABLE: `${name}_ops`,
    FOLD_OPS_TABLE: `${name}_ops`,
    RELAY_DYNAMODB_REGISTRY_TABLE: `${name}_registry`,
    FOLD_LEASES_TABLE: `${name}_leases`,
    ...(!keepsViews && { FOLD_VIEWS_TABLE: `${name}_views` }),
  });
  await site.tidemark('tables');
}

/** Follows the manual for the store of the log. A queue in another store stays as it is. */
export async function copyStores(site: Deployment): Promise<PutBack> {
  const name = `backup-${newName()}`;
  if (site.env.RELAY_STORE === 'dynamodb') return copyTables(site);
  if (site.env.RELAY_STORE === 'sqlite')
    return site.tidemark('backup', name).then(() => async () => [name, '--replace']);
  const copyOf = async (url: string): Promise<string> => {
    const copy = await newDatabase(site.servers);
    site.steps.push(`pg_dump --format=custom ${url} | pg_restore --dbname=${copy}`);
    await dumpAndRestore(url, `${site.folder}/${name}`, copy, process.env);
    return copy;
  };
  const saved = await copyOf(site.env.DATABASE_URL!);
  return async () => {
    site.set({ DATABASE_URL: await copyOf(saved) });
    return ['--in-place'];
  };
}

/** The stand-in has no backups, so the items are copied. */
async function copyTables(site: Deployment): Promise<PutBack> {
  const { client } = site.servers;
  const read = async (setting: string) => {
    const pages = await Array.fromAsync(paginateScan({ client }, { TableName: site.env[setting] }));
    return { setting, items: pages.flatMap(({ Items = [] }) => Items) };
  };
  site.steps.push('# back up the tables of views, ops and registry');
  const tables = await Array.fromAsync(['FOLD_VIEWS_TABLE', 'FOLD_OPS_TABLE', 'RELAY_DYNAMODB_REGISTRY_TABLE'], read);
  return async (keepsViews) => {
    await newTables(site, keepsViews);
    site.steps.push('# restore the backups into these new tables');
    for (const { setting, items } of tables.slice(Number(keepsViews)))
      for (const Item of items) await client.send(new PutItemCommand({ TableName: site.env[setting], Item }));
    return ['--in-place'];
  };
}
