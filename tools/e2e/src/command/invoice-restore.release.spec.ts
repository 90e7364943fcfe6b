import { execFileSync } from 'node:child_process';
import Sqlite from 'better-sqlite3';
import { Deployment } from '../testing/deployment.ts';
import { root } from '../testing/root.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { copyStores, createStore, settingsOf } from '../testing/stores.ts';

jest.setTimeout(300_000);

let servers: Servers;
let site: Deployment;
beforeAll(async () => {
  [servers] = await Promise.all([startServers(), buildServices()]);
});
afterAll(() => servers.stop());
beforeEach(() => {
  site = new Deployment(servers, root);
});
afterEach(() => site.remove());

function send(id: string, month: number, price: number) {
  const body = { event_id: id, customer: 'acme', time: `2025-0${month}-10`, price };
  return site.post('ingest', '/v1/ingest?table=calls', { body });
}

const bill = (month: number, ...options: string[]) =>
  site.run('invoice', 'calls', 'usage', 'invoices', '--by=customer', `--month=2025-0${month}`, '--json', ...options);
const billed = (price: number) => ({ code: 0, stdout: expect.stringContaining(`"sum":{"price":${price}}`) });

test.each(['sqlite', 'postgres', 'dynamodb'] as const)('INV-3: a restore on %s fails one invoice', async (store) => {
  site.set({
    ...settingsOf(store, servers),
    TIDEMARK_DATA: site.path('data'),
    TIDEMARK_TABLES_DIR: site.path('tables'),
  });
  await createStore(site, store);
  site.saveTable('calls', { totals: { usage: { by: ['customer', { field: 'time', every: 'day' }], sum: ['price'] } } });
  await site.start();
  await send('january', 1, 1);
  await send('kept', 2, 2);
  expect(await bill(1, '--first')).toMatchObject(billed(1));
  const putBack = await copyStores(site);
  await send('lost', 2, 12);
  expect(await bill(2, '--dry-run')).toMatchObject(billed(14));

  await site.stop();
  await site.tidemark('restore', ...(await putBack(false)));
  await site.start();
  expect(await bill(2)).toEqual({ code: 1, stdout: '', stderr: expect.stringMatching(/--accept restores=1\n/) });
  expect(await site.run('query', 'calls', 'usage', '--from=2025-02-01', '--strict')).toMatchObject({ code: 1 });

  await send('lost', 2, 12);
  await send('kept', 2, 2);
  await send('march', 3, 3);
  expect(await bill(2, '--accept=restores=1')).toMatchObject(billed(14));
  expect(await bill(3)).toMatchObject(billed(3));
});

/** Returns the arguments of the command that the warning advises, as a shell would pass them. */
function parseRecount(stderr: string): string[] {
  const words = /`tidemark (log verify [^`]+)`.*and then accept/.exec(stderr)?.[1];
  expect(words).toBeDefined();
  return execFileSync('sh', ['-c', `printf '%s\\n' ${words}`], { encoding: 'utf8' })
    .trimEnd()
    .split('\n');
}

test.each([
  { title: 'a split table', tenant: '0', table: 'calls', options: ['--partitions=4'] },
  { title: 'a table with an odd name', tenant: 'acme', table: "Ann's $calls (v1.é)", options: [] },
  { title: 'a tenant that looks like an option', tenant: '-eu', table: 'calls', options: [] },
])('INV-3: the advised recount finds the short totals of $title', async ({ tenant, table, options }) => {
  const ofTenant = `--tenant=${tenant}`;
  const invoice = (...more: string[]) =>
    site.run('invoice', table, 'usage', 'invoices', ofTenant, '--by=customer', '--month=2025-01', '--first', ...more);
  site.set({ TIDEMARK_DATA: site.path('data'), TIDEMARK_TABLES_DIR: site.path('tables') });
  await site.tidemark('table', 'add', table, ofTenant, ...options);
  const total = ['--by=customer', '--every=day', '--time=time', '--sum=price'];
  await site.tidemark('table', 'total', table, 'usage', ofTenant, ...total);
  await site.start();
  const body = [1, 2, 3, 4].map((n) => ({ event_id: `e${n}`, customer: 'acme', time: `2025-01-0${n}`, price: n }));
  await site.post('ingest', `/v1/ingest?table=${encodeURIComponent(table)}`, {
    body,
    headers: { 'x-tenant-id': tenant },
  });
  expect(await invoice('--dry-run', '--json')).toMatchObject(billed(10));

  await site.stop();
  new Sqlite(site.path('data/views.sqlite')).exec(`DELETE FROM cells WHERE id LIKE '%2025-01%'`).close();
  await site.tidemark('restore', '--in-place');
  await site.start();
  const recount = parseRecount((await invoice()).stderr);
  expect(await site.run(...recount)).toMatchObject({ code: 1, stdout: expect.stringContaining('is not the fold') });

  await site.tidemark('fold', 'rebuild', ...recount.slice(2).filter((word) => word !== '--views'));
  expect(await invoice('--accept=restores=1', '--json')).toMatchObject(billed(10));
  expect(await site.tidemark(...recount)).toContain('ops: 4,');
});
