import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { billAroundKill, ERASES_VIEWS, runDisturbed, STORES } from './disturbed-replace.ts';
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

describe('a disturbed replacement', () => {
  const like = expect.stringMatching;
  let site: VendorSite;
  beforeAll(async () => {
    site = await VendorSite.create();
    site.saveTable('killed', COSTS);
    await site.start();
  });
  afterAll(() => site?.remove());

  test.each([
    ['SIGKILL', ERASES_VIEWS, 1, /^warning: this erases 2 events of 2 days .*\n$/],
    ['SIGINT', STORES, 2, /interrupted\nthe table may be incomplete.*: THE COMMAND\n$/],
  ])('that gets %s at %s is completed by the same command', async (signal, pattern, nth, stderr) => {
    const ended = await runDisturbed(site, 'killed', { pattern, nth, disturb: (pid) => process.kill(pid, signal) });
    await site.succeed('erase killed --yes');
    expect(ended).toMatchObject({ signal, stderr: like(stderr) });
  });

  test('fails if another import has added rows meanwhile', async () => {
    const disturb = () => site.succeed('ingest final.csv --table killed');
    const ended = await runDisturbed(site, 'killed', { pattern: STORES, nth: 2, disturb });
    const stderr = like(/counts 3004 events in 2026-04, but the files had 3000.*\n.*THE COMMAND\n$/);
    expect(ended).toMatchObject({ code: 1, stderr });
  });
});
