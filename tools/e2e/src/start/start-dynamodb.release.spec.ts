import { appendFileSync, copyFileSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { json, listenPlainly } from '@tidemark/service-kit/plain';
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

withServers('it loads reducers and webhooks, names the settings that it ignores, and claims no index', async () => {
  let deliveries = 0;
  const receiver = await listenPlainly({ host: '127.0.0.1', port: 0 }, async () => json(String(++deliveries)));
  try {
    mkdirSync(inSite('tables/0/tables'), { recursive: true });
    writeFileSync(inSite('tables/0/tables/rides.json'), '{"indexed":["customer"]}');
    copyFileSync(path.join(root, 'docs/examples/riders.mjs'), inSite('riders.mjs'));
    writeFileSync(inSite('secret'), `whsec_${Buffer.alloc(32, 1).toString('base64')}`);
    const webhook = { name: 'crm', stream: '0.rides', url: receiver.url, secret_file: 'secret', from: 0 };
    writeFileSync(inSite('webhooks.json'), JSON.stringify({ webhooks: [webhook] }));
    appendFileSync(inSite('.env'), '\nRELAY_WEBHOOKS_FILE=webhooks.json\nTIDEMARK_TABLES_DIR=tables');
    const running = start([], ['FOLD_REDUCERS=riders.mjs']);
    await running.says(/^Try:/m);
    const body = '{"event_id":"R-1","customer":"Bo","station":"north"}';
    const headers = { 'content-type': 'application/json' };
    await fetch(`${site.urls.ingest}/v1/ingest?table=rides`, { method: 'POST', headers, body });
    const read = async (route: string) => (await fetch(site.urls.fold + route)).text();
    await eventually(async () => expect(await read('/v1/streams/0.rides/documents/rider/Bo')).toContain('north'));
    await eventually(async () => expect(deliveries).toBe(1));
    expect(await read('/readyz')).toContain('has no indexes');
    running.signal('SIGINT');
    const ignored = /settings (.*) are ignored/.exec((await running.ended).stderr)?.[1];
    expect(ignored).toMatch(/DYNAMODB_ENDPOINT, FOLD_OPS_TABLE, NATS_URL, RELAY_RETENTION_FILE/);
    expect(ignored).not.toMatch(/REDUCERS|WEBHOOKS|TABLES_DIR|ADDR/);
  } finally {
    await receiver.close();
  }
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
