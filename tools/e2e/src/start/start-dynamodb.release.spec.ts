import { appendFileSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { descendantsOf, isAlive } from '@tidemark/tools-services';
import { Launcher, type ServiceName } from '../testing/launcher.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';
import { eventually } from '../testing/eventually.ts';
import { inSite, services, site, start, withServers } from './dynamodb-site.ts';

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
