import { appendFileSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { descendantsOf, isAlive, startServices } from '@tidemark/tools-services';
import { skipped } from '@tidemark/tools-services/testing';
import { Launcher, countsOf, newSite, type ServiceName, type Site } from '../testing/launcher.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';
import { eventually } from '../testing/eventually.ts';
import { SAMPLE_USAGE } from './sample-usage.ts';

/** Each of these would fail the start if the services got it. */
const OWN_SETTINGS = [
  'DYNAMODB_ENDPOINT=http://127.0.0.1:1',
  'NATS_URL=nats://127.0.0.1:1',
  'FOLD_OPS_TABLE=production',
  'RELAY_WEBHOOKS_FILE=missing.json',
];

let site: Site;
let launcher: Launcher | undefined;
const services: Launcher[] = [];
const inSite = (name: string) => path.join(site.folder, name);

let absent: string | undefined;

// The command starts servers of its own. These only show whether this machine has them.
beforeAll(async () => {
  const servers = await startServices({ dynamodb: true, nats: true, env: { ...process.env, DYNAMODB_ENDPOINT: '' } });
  absent = [servers.dynamodb, servers.nats].find((server) => server.kind === 'absent')?.reason;
  await servers.stop();
});

function withServers(title: string, body: () => Promise<void>) {
  test(title, async () => (absent === undefined ? body() : skipped(title, absent)));
}

beforeEach(async () => {
  site = await newSite();
  mkdirSync(inSite('tmp'));
  writeFileSync(inSite('.env'), OWN_SETTINGS.join('\n'));
});

afterEach(async () => {
  for (const service of services.splice(0)) await service.destroy(site);
  await launcher?.destroy(site);
  launcher = undefined;
  site.remove();
});

function start(args: string[], variables: string[] = []) {
  const env = [...OWN_SETTINGS, `TMPDIR=${inSite('tmp')}`, ...variables];
  const command = ['env', ...env, process.execPath, path.join(root, 'tools/launcher/start-dynamodb.mjs')] as const;
  launcher = new Launcher(site, args, { command, cwd: site.folder });
  return launcher;
}

withServers('the demo on DynamoDB and NATS prints the same counts and usage as on the default stores', async () => {
  const ended = await start(['--demo']).ended;
  expect(ended).toMatchObject({ code: 0, stderr: expect.stringContaining('rate is that of the emulator') });
  expect(countsOf(ended)).toEqual({ accepted: 1000, duplicates: 1000, failed: 0, folded: 1000 });
  expect(ended.stdout.replaceAll(/ +/g, ' ')).toContain(SAMPLE_USAGE);
  expect(readdirSync(inSite('tmp'))).toEqual([]);
});

withServers('the demo takes a relative path, and records without ids', async () => {
  writeFileSync(inSite('events.ndjson'), '{"event_id":"a"}\n{"event_id":"a"}\n{"text":"no id"}\n');
  const { stdout } = await start(['--demo', 'events.ndjson', '--json']).ended;
  expect(JSON.parse(stdout)).toMatchObject({ accepted: 2, duplicates: 1, failed: 0, total: [{ count: 2 }] });
});

withServers('it serves ./tables with only the addresses of the shell and .env, and Ctrl-C leaves nothing', async () => {
  mkdirSync(inSite('tables/0/tables'), { recursive: true });
  writeFileSync(inSite('tables/0/tables/jobs.json'), '{}');
  appendFileSync(inSite('.env'), `\nINGEST_ADDR=${site.env.INGEST_ADDR}`);
  delete site.env.INGEST_ADDR;
  const running = start([]);
  await running.says(/^data in nats and dynamodb, [^]*: 0\.jobs$[^]*^Try:/m);
  expect((await fetch(`${site.urls.ingest}/readyz`)).status).toBe(200);
  const processes = descendantsOf(running.pid);
  running.signal('SIGINT');
  expect(await running.ended).toMatchObject({ code: 0, stderr: expect.stringContaining('vanish at Ctrl-C') });
  await eventually(async () => expect(processes.filter(isAlive)).toEqual([]));
  expect(readdirSync(inSite('tmp'))).toEqual([]);
  expect(readdirSync(site.folder).sort()).toEqual(['.env', 'tables', 'tmp']);
});

withServers('--stores keeps the events while a killed fold-worker starts again, and the total is exact', async () => {
  mkdirSync(inSite('tables/0/tables'), { recursive: true });
  writeFileSync(inSite('tables/0/tables/jobs.json'), '{"totals":{"usage":{"by":["customer"],"sum":["price"]}}}');
  await buildServices();
  const stores = start(['--stores']);
  const [exported] = await stores.says(/^export .*\n/m);
  const serve = async (name: ServiceName) => {
    const script = `${exported} TIDEMARK_TABLES_DIR=tables FOLD_LEASE_SECS=3 exec "$0" "$1"`;
    const command = ['sh', '-c', script, process.execPath, path.join(root, 'dist/apps', name, 'main.js')] as const;
    const service = new Launcher(site, [], { command, cwd: site.folder });
    services.push(service);
    await service.says(/"uses":.*dynamodb.*"message":"listening"/i);
    return service;
  };
  const post = async (first: number, count: number) => {
    const events = Array.from({ length: count }, (_, n) => ({ event_id: `${first + n}`, customer: 'a', price: 0.1 }));
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(events) };
    const response = await fetch(`${site.urls.ingest}/v1/ingest?table=jobs`, request);
    expect(await response.json()).toMatchObject({ total: count, failed: 0 });
  };
  const total = async () => (await fetch(`${site.urls.fold}/v1/streams/0.jobs/totals/usage`)).text();

  const [worker] = await Promise.all([serve('fold-worker'), serve('relay'), serve('ingest')]);
  await post(0, 20);
  await eventually(async () => expect(await total()).toMatch(/"count":20\b/));
  await post(10, 20);
  await worker.destroy(site);
  await post(20, 23);
  await serve('fold-worker');
  await eventually(async () => expect(await total()).toMatch(/"count":43\b.*"price":"?4\.3\b/));

  const servers = descendantsOf(stores.pid);
  stores.signal('SIGINT');
  expect(await stores.ended).toMatchObject({ code: 0, stdout: exported });
  await eventually(async () => expect(servers.filter(isAlive)).toEqual([]));
});

test('--stores refuses other arguments, which would have no effect', async () => {
  const { code, stderr } = await start(['--stores', '--demo']).ended;
  expect([code, stderr]).toEqual([1, expect.stringContaining('takes no other argument')]);
});

withServers('a missing server is reported in one line, with the Compose command', async () => {
  mkdirSync(inSite('bin'));
  for (const name of ['sh', 'rm', 'sleep']) symlinkSync(`/bin/${name}`, inSite(`bin/${name}`));
  const { code, stderr } = await start([], [`PATH=${inSite('bin')}`, `TIDEMARK_CACHE=${inSite('cache')}`]).ended;
  expect(code).toBe(1);
  expect(stderr).toMatch(/^starting .*\nnats-server is not on PATH.*docker\/compose\.dynamodb\.yaml up.*\n$/);
});
