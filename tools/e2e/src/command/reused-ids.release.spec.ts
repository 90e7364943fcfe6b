// The cases of rejects.all.spec.ts on further stores.
import type { Store } from '../model/model.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { billForgottenId, billReusedIds, FORGOTTEN, REUSED } from './reused-ids.ts';

let servers: Servers;
beforeAll(async () => {
  await buildServices();
  servers = await startServers();
}, 300_000);
afterAll(() => servers?.stop());

test.each<[Store, object]>([
  ['postgres', { partitions: 2 }],
  ['dynamodb', {}],
])(REUSED, (store, members) => billReusedIds(servers, store, members), 240_000);

test.each<Store>(['postgres', 'dynamodb'])(FORGOTTEN, (store) => billForgottenId(servers, store), 240_000);
