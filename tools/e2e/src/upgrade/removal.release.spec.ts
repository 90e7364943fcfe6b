import { DatabaseSync } from 'node:sqlite';
import { LAST_RELEASE } from '@tidemark/tools-services';
import { buildRelease, current } from '../testing/release.ts';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';

const like = expect.stringContaining;
let servers: Servers;
let site: Deployment;

jest.setTimeout(600_000);
beforeAll(async () => {
  [servers] = await Promise.all([startServers(), buildServices()]);
  site = new Deployment(servers, current);
  site.set({ TIDEMARK_DATA: `${site.folder}/data`, TIDEMARK_TABLES_DIR: `${site.folder}/tables` });
});
afterAll(() => site.remove().finally(servers.stop));

function storedKinds(): unknown[] {
  using views = new DatabaseSync(`${site.folder}/data/views.sqlite`, { readOnly: true, timeout: 30_000 });
  return views.prepare('SELECT DISTINCT epoch, kind FROM cells').all();
}

test('TOT-4: the last release continues the totals that remain after a removal, in the same epoch', async () => {
  const released = await buildRelease(LAST_RELEASE);
  const sendNth = async (count: number) => {
    await site.post('ingest', '/v1/ingest?table=calls', { body: [{ event_id: `e${count}` }] });
    expect(await site.tidemark('query', 'calls', 'usage', '--wait', '--json')).toBe(`{"count":${count}}\n`);
  };
  site.write('tables/0/tables/calls.json', { totals: { usage: { by: [] }, fine: { by: ['event_id'] } } });
  await site.start();
  await sendNth(1);
  await site.tidemark('table', 'total', 'calls', 'fine', '--remove');
  await site.tidemark('table', 'documents', 'calls', 'off');
  const remaining = [{ epoch: 1, kind: 'usage' }];
  await untilPasses(async () => expect(storedKinds()).toEqual(remaining));
  for (const [nth, build] of [released, current].entries()) {
    await site.stop(['fold-worker']);
    site.build = build;
    await site.start(['fold-worker']);
    await sendNth(2 + nth);
    expect(storedKinds()).toEqual(remaining);
  }
  expect((await site.run('query', 'calls', 'fine')).stderr).toEqual(like('it was removed'));
});
