import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { billAroundKill, ERASES_VIEWS, runDisturbed, STORES } from './disturbed-replace.ts';
import { billRestatedExports, COSTS, csvOf, daysOf, VendorSite } from './vendor-site.ts';

jest.setTimeout(300_000);

const like = expect.stringMatching;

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

describe('with other tables and totals', () => {
  let site: VendorSite;
  beforeAll(async () => {
    site = await VendorSite.create();
    site.saveTable('split', { ...COSTS, id_field: ['date', 'customer'], partitions: 2 });
    const monthly = { by: [{ field: 'date', every: 'month' }], sum: ['cost'] };
    site.saveTable('coarse', { ...COSTS, totals: { monthly } });
    site.saveTable('credit', { ...COSTS, totals: { monthly, ...COSTS.totals } });
    const byPeriod = { by: [{ field: 'period', every: 'day' }] };
    site.saveTable('american', { ...COSTS, totals: { ...COSTS.totals, by_period: byPeriod } });
    await site.start();
  });
  afterAll(() => site?.remove());

  test('--replace bills the latest exports of a split table', () => billRestatedExports(site, 'split'));

  test('the messages lead from a late credit to the right invoice', async () => {
    const may = csvOf('2026-04-01,acme,-5', '2026-05-01,acme,7');
    site.write('credit.csv', may);
    site.write('joined.csv', daysOf('04', [10, 10, 10, 10]) + may);
    const steps: [string, number, RegExp][] = [
      ['final.csv', 0, /^$/],
      ['credit.csv', 1, /may count twice.*a complete export of every month with --replace/],
      ['credit.csv --replace --yes', 1, /^[^\n]*has events on 2026-04-02/],
      ['final.csv credit.csv --replace --yes', 1, /only the newest.*join.*different months that share no rows/],
      ['joined.csv --replace --yes', 0, /^exported files.*\n$/],
    ];
    for (const [args, code, stderr] of steps)
      expect(await site.command(`ingest ${args} --table credit`)).toMatchObject({ code, stderr: like(stderr) });
    expect(await site.bill('credit')).toEqual(['2026-04-01/2026-05-01,false,acme,5,35']);
  });

  test('--replace warns if the count of a total by month falls', async () => {
    expect(await site.command('ingest final.csv --table coarse --replace --yes')).toMatchObject({
      code: 0,
      stderr: '',
    });
    const stderr = like(/^warning: the count of 2026-04 falls from 4 to 3/);
    expect(await site.command('ingest so-far.csv --table coarse --replace --yes')).toMatchObject({ code: 0, stderr });
  });

  test('--replace reports undated events, and warns if the files have fewer rows', async () => {
    const exportOf = (...days: number[]) =>
      `date,period,customer,cost\n${days.map((day) => `4/${day}/2026,2026-04-01,acme,1\n`).join('')}`;
    site.write('american.csv', exportOf(1, 2, 3));
    site.write('last-day.csv', exportOf(3));
    await site.succeed('ingest american.csv --table american --allow-undated');
    const check = (file: string) => site.command(`ingest ${file} --table american --dates mdy --replace --dry-run`);
    expect((await check('last-day.csv')).stderr).toMatch(/^warning: .* 3 events without a time.*from 3 to 1/m);
    expect((await check('american.csv')).stderr).toMatch(/^note: .* 3 events without a time.*unchecked\ndry run/);
  });
});

describe('a disturbed replacement', () => {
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
    const disturb = () => site.succeed('ingest final.csv --table killed --accept overlap');
    const ended = await runDisturbed(site, 'killed', { pattern: STORES, nth: 2, disturb });
    const stderr = like(/counts 3004 events in 2026-04, but the files had 3000.*\n.*THE COMMAND\n$/);
    expect(ended).toMatchObject({ code: 1, stderr });
  });
});
