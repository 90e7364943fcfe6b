import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { connectFold } from '@tidemark/libs-client/plain';
import { idempotencyKey, partitionOfKey } from '@tidemark/wire';
import { sharedBrowser } from '../testing/application.ts';
import { Launcher, newSite, type Site, TIDEMARK } from '../testing/launcher.ts';
import { buildServices, ServiceProcess } from '../testing/service-process.ts';

let site: Site;
const running: ServiceProcess[] = [];
const withBrowser = sharedBrowser();

const launch = (line: string, stdin = '') =>
  new Launcher(site, line.split(' '), { ...TIDEMARK, cwd: site.folder, stdin });

async function tidemark(line: string, stdin = ''): Promise<string> {
  const ended = await launch(line, stdin).ended;
  expect(ended).toMatchObject({ code: 0, stderr: expect.not.stringContaining('warning') });
  return ended.stdout;
}

async function start(name: ConstructorParameters<typeof ServiceProcess>[0], env: NodeJS.ProcessEnv): Promise<string> {
  const service = new ServiceProcess(name, env);
  running.push(service);
  return (await service.listening()).url;
}

/** Posts the first events, so that each call repeats those of the last one. */
function ingestCalls(length: number): Promise<string> {
  const lines = Array.from({ length }, (_, id) => `{"event_id":"e${id}","customer":"c${id % 2}","price":0.10}\n`);
  return tidemark('ingest - --table calls --wait', lines.join(''));
}

beforeAll(async () => {
  await buildServices();
  site = await newSite();
  site.env.TIDEMARK_TABLES_DIR = path.join(site.folder, 'tables');
  await tidemark('table add calls');
  await tidemark('table total calls usage --by customer --sum price');
  await Promise.all([start('ingest', site.env), start('relay', site.env)]);
  await start('fold-worker', site.env);
  await ingestCalls(10);
  await running[0]!.destroy();
  const file = path.join(site.folder, 'tables/0/tables/calls.json');
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), partitions: 4 }));
  await start('ingest', site.env);
  await ingestCalls(100);
}, 300_000);

afterAll(async () => {
  for (const service of running) await service.destroy();
  site.remove();
});

test('PAR-5: the commands read a split table as one', async () => {
  expect(await tidemark('documents 0.calls usage')).toMatch(/c0 +50 +5.00\n.*c1 +50 +5.00\n$/);
  expect(await tidemark('query calls usage --distinct customer --wait --csv')).toBe(
    'count,sum.price,distinct.customer\r\n100,10.00,2\r\n',
  );
  expect((await tidemark('documents 0.calls --records --wait')).trim().split('\n')).toHaveLength(100);
  const status = await tidemark('status');
  expect(status).toMatch(/^0\.calls +100 +100 +0 +0 +4 partitions$/m);
  expect(status).not.toMatch(/~|warning/);
  expect((await launch('doctor').ended).stdout).not.toContain('0.calls');
}, 120_000);

test("FLD-8: the client waits for an op or the heads, and names a record's partition", async () => {
  const [fold, minOp] = [connectFold({ url: site.urls.fold }), idempotencyKey('0', 'calls', 'e50')];
  const partition = partitionOfKey('0.calls', minOp, 4);
  expect(await fold.document('0.calls', 'calls', 'e50', { minOp })).toMatchObject({ partition });
  expect(await fold.document('0.calls', 'calls', 'e1')).not.toHaveProperty('partition');
  expect(await fold.query('0.calls', 'usage', { minSeq: 'head' })).toMatchObject({
    rows: [{ count: '100' }],
    lastSeq: null,
  });
});

const CONSOLE = 'PAR-6: the console shows the totals of all partitions, and says which ops it lists';
test(
  CONSOLE,
  () =>
    withBrowser(CONSOLE, async (browser) => {
      const { relay, ingest, fold } = site.urls;
      const urls = { CONSOLE_RELAY_URL: relay, CONSOLE_INGEST_URL: ingest, CONSOLE_FOLD_URL: fold };
      const home = await start('console', { ...urls, CONSOLE_ADDR: '127.0.0.1:0' });
      const page = await (await browser.newContext()).newPage();
      for (const route of ['', 'streams']) {
        await page.goto(`${home}/#/${route}`);
        await page.waitForSelector('tr:has(a[href$="0.calls"]) [aria-label^="Folded through 100 of 100"]');
        expect(await page.textContent('body')).not.toContain('0.calls~');
      }
      await page.goto(`${home}/#/tables/0/calls`);
      for (const text of ['5.00', 'Partition 4']) await page.waitForSelector(`text=${text}`);
      await page.goto(`${home}/#/streams/0.calls/ops`);
      await page.waitForSelector('text=only the ops from before the split');
      await page.goto(`${home}/#/streams/0.calls/documents/calls/e50`);
      await page.waitForSelector('td a[href*="of4/ops/"]');
    }),
  120_000,
);

test('--follow polls a split table, and prints only what has changed', async () => {
  const following = launch('documents 0.calls usage --follow --json --limit 3');
  await following.says(/"c1"/);
  await ingestCalls(101);
  expect((await following.ended).stdout.match(/(?<="count":)\d+/g)).toEqual(['50', '50', '51']);
}, 120_000);

test("PAR-6: fold retry on the table's name reaches a parked op in a partition", async () => {
  const op = { envelope_version: 1, op_id: 'bad', lamport: 1, site: 1, author: '', wall_clock: '', value: '{' };
  const target = { domain: 'event', target_kind: 'other', target_id: 'x', field: 'body', op_type: 'set' };
  const request = { method: 'POST', headers: { 'content-type': 'application/json' } };
  await fetch(`${site.urls.relay}/streams/0.calls~2of4/ops`, {
    ...request,
    body: JSON.stringify({ ops: [{ ...op, ...target }] }),
  });
  await connectFold({ url: site.urls.fold }).query('0.calls', 'usage', { minOp: 'bad' });
  expect(await launch('fold retry 0.calls all').ended).toMatchObject({ code: 1 });
  expect(await tidemark('fold parked 0.calls')).toMatch(/^0\.calls~2of4 \d+ .* bad {2}tried 2/);
}, 120_000);

test('PAR-8: erase refuses one partition, and names the table', async () => {
  const { code, stderr } = await launch('erase 0.calls~2of4 --yes').ended;
  expect([code, stderr]).toEqual([1, expect.stringMatching(/tidemark erase 0\.calls\n.*nothing was erased/)]);
}, 120_000);
