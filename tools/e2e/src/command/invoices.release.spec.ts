import { readFileSync } from 'node:fs';
import path from 'node:path';
import { connectFold } from '@tidemark/libs-client';
import { Launcher, newSite, type ServiceName, type Site, TIDEMARK } from '../testing/launcher.ts';
import { buildServices, ServiceProcess } from '../testing/service-process.ts';

let site: Site;
const running = new Map<ServiceName, ServiceProcess>();

const run = (line: string, stdin = '') =>
  new Launcher(site, line.split(' '), { ...TIDEMARK, cwd: site.folder, stdin }).ended;

async function tidemark(line: string, stdin = ''): Promise<string> {
  const ended = await run(line, stdin);
  expect(ended).toMatchObject({ code: 0, stderr: expect.not.stringContaining('warning') });
  return ended.stdout;
}

/** Kills the service if it runs. With `time`, the new process's clock starts there. */
async function restart(name: ServiceName, time?: string): Promise<void> {
  await running.get(name)?.destroy();
  const clock = `const now = Date.now, shift = Date.parse("${time}") - now(); Date.now = () => now() + shift;`;
  const shifted = time && { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(clock)}` };
  running.set(name, new ServiceProcess(name, { ...site.env, ...shifted }));
  await running.get(name)!.listening();
}

/** Each event has its own power of ten, so a sum shows how often each was counted. */
async function ingestCalls(...events: [power: number, day: string][]): Promise<void> {
  const records = events.map(([power, day]) => {
    const data = `{ "customer": "=1+1", "price": ${10 ** power}.00, "seats": ${power}, "note": "\\u00e9\\n" }`;
    return `{"event_id":${power},"time":"2025-${day}","data":${data}}\n`;
  });
  await tidemark('ingest - --table calls', records.join(''));
}

const BY = '--by /data/customer --wait --csv';
const INVOICES = [
  '--from 2025-03-17 --to 2025-04-17 --arrived-to 2025-04-18',
  '--from 2025-03-17 --to 2025-04-17 --arrived-from 2025-04-18 --arrived-to 2025-05-18',
  '--from 2025-04-17 --to 2025-05-17 --arrived-to 2025-05-18',
  '--from 2025-03-17 --to 2025-05-17 --arrived-from 2025-05-18 --arrived-to 2025-06-18',
].map((range) => `query calls usage ${range} ${BY}`);
const EXPECTED = ['2,11.00,0', '1,1000.00,3', '1,100.00,2', '2,110000.00,5'].map(
  (row) => `/data/customer,count,sum./data/price,latest./data/seats\r\n'=1+1,${row}\r\n`,
);

beforeAll(async () => {
  await buildServices();
  site = await newSite();
  site.env.TIDEMARK_TABLES_DIR = path.join(site.folder, 'tables');
  await tidemark('table add calls');
  const by = '--first-by /data/customer --every day --time time --zone Europe/Berlin --by event_id --arrival day';
  const total = `table total calls usage ${by} --sum /data/price --latest /data/seats --own /data/customer=org`;
  expect(await run(total)).toMatchObject({ code: 0, stderr: expect.stringContaining("which is the table's id") });
}, 300_000);

afterAll(async () => {
  for (const service of running.values()) await service.destroy();
  site.remove();
});

test('table total writes a total for billing, and table index says that totals do not use it', async () => {
  expect(JSON.parse(readFileSync(path.join(site.folder, 'tables/0/tables/calls.json'), 'utf8')).totals.usage).toEqual({
    by: ['/data/customer', { field: 'time', every: 'day', zone: 'Europe/Berlin' }, 'event_id', { every: 'day' }],
    sum: ['/data/price'],
    latest: ['/data/seats'],
    own: { '/data/customer': { claim: 'org' } },
  });
  expect((await run('table index calls /data/customer')).stderr).toContain('totals use no index');
});

test('QRY-5: an invoice stays the same after late events, kills and a rebuild, and each event is on one', async () => {
  await Promise.all([restart('ingest', '2025-04-17T23:00Z'), restart('relay')]);
  await restart('fold-worker');
  await ingestCalls([0, '04-16']);
  await running.get('relay')!.destroy();
  await ingestCalls([1, '03-17'], [2, '04-17']);
  for (const line of [INVOICES[0]!, 'documents 0.calls usage --wait --csv'])
    expect(await run(line)).toMatchObject({ code: 3, stdout: '' });
  await restart('relay');
  expect(await tidemark(INVOICES[0]!)).toBe(EXPECTED[0]);

  await restart('ingest', '2025-04-18T00:00Z');
  await ingestCalls([1, '03-17'], [3, '04-16']);
  await Promise.all([restart('ingest', '2025-05-18T00:00Z'), restart('relay'), restart('fold-worker')]);
  await ingestCalls([3, '04-16'], [4, '03-20'], [5, '05-01']);
  expect(await Promise.all(INVOICES.map((line) => tidemark(line)))).toEqual(EXPECTED);

  const fold = connectFold({ url: site.urls.fold });
  const { epoch } = await fold.waitFor('0.calls', 6n);
  await tidemark('fold rebuild 0.calls');
  await restart('fold-worker');
  for await (const _page of fold.changes('0.calls', 'usage'))
    if ((await fold.waitFor('0.calls', 6n)).epoch > epoch) break;
  expect(await Promise.all(INVOICES.map((line) => tidemark(line)))).toEqual(EXPECTED);
  expect(await fold.query('0.calls', 'usage')).toMatchObject({ rows: [{ sum: { '/data/price': '111111.00' } }] });

  const early = await run('query calls usage --arrived-to 2200-01-01 --wait');
  expect(early).toMatchObject({ code: 2, stdout: '', stderr: expect.stringContaining('2200-01-01T00:00:00.000Z') });
  const records = await tidemark('documents 0.calls --records --wait');
  expect(await tidemark('ingest - --table calls', records)).toMatch(/^duplicates +6$/m);
}, 240_000);
