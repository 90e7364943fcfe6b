import type { Store } from '../model/model.ts';
import { findRejectsCommand } from '../testing/advice.ts';
import { Deployment } from '../testing/deployment.ts';
import { root } from '../testing/root.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { billForgottenId, billReusedIds, FORGOTTEN, REUSED, TABLE } from './reused-ids.ts';

let servers: Servers;
beforeAll(async () => {
  await buildServices();
  servers = await startServers();
}, 300_000);
afterAll(() => servers?.stop());

test.each<[Store, object]>([['postgres', {}]])(
  REUSED,
  (store, members) => billReusedIds(servers, store, members),
  240_000,
);

test.each<Store>(['sqlite'])(FORGOTTEN, (store) => billForgottenId(servers, store), 240_000);

test("the invoice's command prints no retry, no accepted reject and none of another folder's customer", async () => {
  await using site = new Deployment(servers, root);
  site.set({ TIDEMARK_DATA: site.path('data'), TIDEMARK_TABLES_DIR: site.path('tables') });
  site.saveTable('calls', { ...TABLE, partitions: 2, documents: false }, 'eu');
  await site.start();
  const customer = "O'Neil & $ons";
  const send = (...records: object[]) => {
    const body = records.map((record) => ({ customer, ...record }));
    return site.post('ingest', '/v1/ingest?table=calls', { body, headers: { 'x-tenant-id': 'eu' } });
  };
  const invoice = ['invoice', 'eu.calls', 'usage', `bills of ${customer}`, '--where', JSON.stringify({ customer })];
  const followAdvice = async (...options: string[]) => {
    const { stderr } = await site.run(...invoice, ...options);
    return site.run(...findRejectsCommand(stderr)!);
  };

  // The reject of February comes before the one that January's invoice dismisses.
  await send(
    { id: 'a', time: '2026-01-05', n: 1 },
    { id: 'a', time: '2026-02-05', n: 10 },
    { id: 'a', time: '2026-01-05', n: 100 },
  );
  expect(await followAdvice('--month=2026-01', '--first')).toMatchObject({ code: 0 });
  await site.tidemark(...invoice, '--month=2026-01', '--first', '--accept=rejects=1');
  await send(...[1, 10, 100].map((n) => ({ id: 'a', time: '2026-02-06', n })));
  await send({ id: 'a', time: '2026-02-06', n: 1000, customer: 'globex' });

  const { stdout, stderr } = await followAdvice('--month=2026-02');
  expect(JSON.parse(stdout)).toMatchObject({ time: '2026-02-05', n: 10 });
  expect(stderr.trimEnd().split('\n')).toEqual([
    'printed 1 record with the id of a stored record, but other usage; different fields: time, n; 1 id: a',
    'left out 1 record that an earlier invoice has accepted',
    'left out 1 record with the id and the usage of a stored record; different fields: time; 1 id: a',
    'left out 2 records with the id and the usage of an earlier reject; different fields: time; 1 id: a',
    'left out 1 record that --where rules out',
    expect.stringContaining('without --skip-retries'),
  ]);
  const failed = await site.run(...invoice, '--month=2026-02');
  const [, importOptions] = /tidemark ingest FILE (.*)/.exec(failed.stderr)!;
  await site.tidemark('ingest', site.write('recovered.ndjson', stdout), ...importOptions!.split(' '));
  const nothingLeft = { code: 0, stdout: '', stderr: expect.stringContaining('nothing to import') };
  expect(await followAdvice('--month=2026-02')).toEqual(nothingLeft);
  const rows = await site.tidemark(...invoice, '--month=2026-02', '--accept=rejects=4', '--json');
  expect(JSON.parse(rows)).toMatchObject({ count: 1, sum: { n: 10 } });
  const query = await site.run('query', 'eu.calls', 'usage', '--wait');
  expect(query.stderr).toMatch(/--skip-retries --tenant eu\n.* with --invoices/);
}, 240_000);
