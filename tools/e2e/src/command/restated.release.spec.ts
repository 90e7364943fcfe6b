import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { billRestatedExports, VendorSite } from './vendor-site.ts';

jest.setTimeout(300_000);

let servers: Servers;
beforeAll(async () => {
  await buildServices();
  servers = await startServers();
});
afterAll(() => servers?.stop());

test.each(['postgres', 'dynamodb'] as const)('on %s, --replace bills the latest exports', async (store) => {
  await using site = await VendorSite.create(store, servers);
  await site.start();
  await billRestatedExports(site, 'costs');
});
