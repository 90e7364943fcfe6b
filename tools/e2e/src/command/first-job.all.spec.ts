import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { until } from '@tidemark/kernel/testing';
import { euros, RIDES, runFirstJob, sumOf } from '../testing/first-job.ts';
import { post } from '../testing/http.ts';
import { Launcher, newSite, type Site } from '../testing/launcher.ts';
import { root } from '../testing/root.ts';
import { buildServices, ServiceProcess } from '../testing/service-process.ts';

jest.setTimeout(300_000);

const APP = JSON.stringify(pathToFileURL(path.join(root, 'dist/apps/cli/app.js')).href);
const BUILT = `process.exit(await (await import(${APP})).main(process.argv.slice(1)))`;
const RIDES_FILE = 'tables/0/tables/rides.json';

let site: Site;
const launchers: Launcher[] = [];

function begin(args: readonly string[], cwd = site.folder, env: NodeJS.ProcessEnv = {}): Launcher {
  const command = [process.execPath, '--input-type=module', '--eval', BUILT, '--'] as const;
  const launcher = new Launcher({ ...site, env: { ...site.env, ...env } }, args, { command, cwd });
  launchers.push(launcher);
  return launcher;
}

/** `line` is split at spaces. */
const tidemark = (line: string, cwd?: string, env?: NodeJS.ProcessEnv) => begin(line.split(' '), cwd, env).ended;
const inSite = (name: string) => path.join(site.folder, name);
const read = (name: string) => readFileSync(inSite(name), 'utf8');
const like = expect.stringMatching;

/** In one step, so that no service reads half of it. */
function save(name: string, text: string): void {
  writeFileSync(inSite('.fresh'), text);
  renameSync(inSite('.fresh'), inSite(name));
}

async function postRide(body: string): Promise<void> {
  expect((await post(`${site.urls.ingest}/v1/ingest?table=rides`, body)).status).toBe(200);
}

/** Asks until the answer has the pattern. */
async function answered(url: string, pattern: RegExp): Promise<string> {
  let text = '';
  await until(async () => pattern.test((text = await (await fetch(url)).text())), 50);
  return text;
}

beforeAll(async () => {
  await buildServices();
  site = await newSite();
});

afterAll(async () => {
  for (const launcher of launchers) await launcher.destroy(site);
  site.remove();
});

test('the job of the manual runs as written, from a CSV file to exact totals', () => runFirstJob(site.folder, begin));

test('running services take a new total and index, and count the records that were there before', async () => {
  const total = await tidemark(
    'table total rides long --where {"minutes":{"gte":60}} --every month --sum fare --max minutes',
  );
  expect(total).toMatchObject({ code: 0, stdout: like(/added the total long, revision 2/) });
  expect((await tidemark('table index rides customer')).code).toBe(0);
  const long = RIDES.filter(({ minutes }) => minutes >= 60);
  const text = await answered(`${site.urls.fold}/v1/streams/0.rides/documents/long`, /"count"/);
  expect(text).toContain(`"count":${long.length},"sum":{"fare":${euros(sumOf(long.map(({ cents }) => cents)))}}`);
  const tables = await answered(`${site.urls.ingest}/v1/tables`, /"indexed":\["customer"\]/);
  expect(JSON.parse(tables).tables[1]).toMatchObject({
    name: 'rides',
    revision: 2,
    totals: { long: { sum: ['fare'] } },
  });
  expect((await tidemark('table list')).stdout).toMatch(/^0\.rides +ride_no +customer +per_customer, long +tables\//m);
});

test.each<[line: string, code: number, problem: RegExp]>([
  [
    'table total rides rides',
    2,
    /rides\.json: totals\.rides: a total cannot have the name of its table.*\nnothing was/,
  ],
  ['table total rides t --every day --zone Berlin', 2, /rides\.json: .*unknown zone "Berlin"/],
  ['table total rides t --by custmer', 2, /rides\.json has no field "custmer".* use one of ride_no, customer/],
  ['table total trips t', 5, /no table trips .*tidemark table add/],
  ['table add rides --from rides.csv', 1, /the table rides exists, and was not changed/],
])('%s is refused, and changes nothing', async (line, code, problem) => {
  const before = read(RIDES_FILE);
  expect(await tidemark(line)).toMatchObject({ code, stderr: like(problem) });
  expect(read(RIDES_FILE)).toBe(before);
});

test('status and doctor name broken files, and meanwhile events are counted with the last valid rules', async () => {
  const before = read(RIDES_FILE);
  save(RIDES_FILE, before.replace(/\}\n$/, ',}'));
  for (const url of [site.urls.ingest, site.urls.fold]) await answered(`${url}/v1/table-files`, /invalid json/);
  expect((await tidemark('status')).stdout).toMatch(
    /^ingest and fold-worker: 0\/tables\/rides\.json: .*\(tenant 0\)$/m,
  );
  save('broken.json', '{"a":');
  const doctor = await tidemark('doctor', site.folder, {
    FOLD_REDUCERS: 'broken.json',
    RELAY_RETENTION_FILE: 'broken.json',
  });
  expect(doctor.stdout.match(/^error .*/gm)).toEqual([
    like(/relay: RELAY_RETENTION_FILE: broken\.json: /),
    like(/fold-worker: FOLD_REDUCERS: .*broken\.json/),
    like(/tables +ingest and fold-worker: 0\/tables\/rides\.json: invalid json/),
  ]);
  expect(doctor.code).toBe(1);

  await postRide('{"ride_no":"X","customer":"Di"}');
  await answered(`${site.urls.fold}/v1/streams/0.rides/documents/per_customer/Di`, /"count":1\b/);
  save(RIDES_FILE, before);
  for (const url of [site.urls.ingest, site.urls.fold]) await answered(`${url}/v1/table-files`, /"problems":\[\]/);
});

test('doctor names a fold-worker without the folder, beside which the totals stay right', async () => {
  const { TIDEMARK_DATA } = site.env;
  const worker = new ServiceProcess('fold-worker', { TIDEMARK_DATA, FOLD_ADDR: '127.0.0.1:0' });
  try {
    const { url } = await worker.listening();
    expect(await tidemark(`doctor --ingest ${site.urls.ingest} --fold ${url}`)).toMatchObject({
      code: 1,
      stdout: like(
        /0\.rides has totals or indexes, but the fold-worker reads no tables folder.*\n.*TIDEMARK_TABLES_DIR/,
      ),
    });
    await postRide('{"ride_no":"Y","customer":"Di"}');
    await answered(`${url}/v1/streams/0.rides/documents/per_customer/Di`, /"count":2\b/);
  } finally {
    await worker.destroy();
  }
});

test("one command adds a table in the folder of an application, whose .env stays, and a total keeps the file's digits", async () => {
  const folder = inSite('application');
  mkdirSync(folder);
  writeFileSync(path.join(folder, '.env'), 'SECRET=1');
  const added = await tidemark('table add orders --id order_id', folder);
  expect(added.stdout).toMatch(/^wrote \.env\n[^]*events\.json\n.*orders\.json\n.*restart it once/m);
  expect(read('application/.env')).toMatch(/^SECRET=1\n\n#.*\nTIDEMARK_TABLES_DIR=\.\/tables\n$/);
  const file = 'application/tables/0/tables/orders.json';
  save(file, '{"schema":{"maximum":9007199254740993.10},"revision":7}');
  expect((await tidemark('table total orders all', folder)).code).toBe(0);
  expect(read(file)).toBe(
    '{\n  "schema": { "maximum": 9007199254740993.10 },\n  "revision": 8,\n  "totals": { "all": { "by": [] } }\n}\n',
  );
});
