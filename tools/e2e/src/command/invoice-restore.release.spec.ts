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
