import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { billAroundKill } from './disturbed-replace.ts';
import { billRestatedExports, COSTS, VendorSite } from './vendor-site.ts';

jest.setTimeout(300_000);

let servers: Servers;
beforeAll(async () => {
  await buildServices();
  servers = await startServers();
});
afterAll(() => servers?.stop());

test.each(['postgres', 'dynamodb'] as const)('on %s, --replace bills the latest exports', async (store) => {
  await using site = await VendorSite.create(store, servers);
  site.saveTable('killed', COSTS);
  await site.start();
  await billRestatedExports(site, 'costs');
  await billAroundKill(site, 'killed');
});

test('a token without admin fills an unused table, and its refused replacement blocks no invoice', async () => {
  await using site = await VendorSite.create();
  const added = await site.succeed('token add --file tokens.json --name job --actions insert,read,observe --tenants 0');
  site.set({ TIDEMARK_AUTH: 'tokens', TIDEMARK_TOKENS_FILE: site.path('tokens.json') });
  await site.start();
  site.set({ TIDEMARK_TOKEN: /only once: (\S+)/.exec(added)?.[1] });
  const line = 'ingest final.csv --table costs --replace --yes';
  expect(await site.command(line)).toMatchObject({ code: 0, stderr: expect.stringContaining('was not created: 403') });
  await expect(site.succeed(line)).rejects.toThrow('not finished: ops and ids');
  expect(await site.bill('costs')).toEqual(['2026-04-01/2026-05-01,false,acme,4,40']);
});
