// Reuses ids, through two replicas of ingest at once or after ingest has forgotten them, and bills the rejects.
import { rmSync } from 'node:fs';
import type { Store } from '../model/model.ts';
import { findRejectsCommand } from '../testing/advice.ts';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { post } from '../testing/http.ts';
import { root } from '../testing/root.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { createStore, settingsOf } from '../testing/stores.ts';

const TABLE = {
  id_field: 'id',
  require_id: true,
  ignore_in_repeats: ['sent_at'],
  revision: 1,
  totals: { usage: { by: ['customer', { field: 'time', every: 'day' }], sum: ['n'] } },
};
const ROUNDS = 5;

let servers: Servers;
beforeAll(async () => {
  await buildServices();
  servers = await startServers();
}, 300_000);
afterAll(() => servers?.stop());

/** One id twice with other amounts, a true repeat, and a record without an id. The amounts add up to 111. */
function batchOf(round: number, customer: string, sentAt: number): object[] {
  const common = { customer, time: '2026-01-05', sent_at: sentAt };
  const reusing = [1, 10, 1].map((n) => ({ ...common, id: `r${round}`, n }));
  return [...reusing, { ...common, round, n: 100 }];
}

test.each<[Store, object]>([
  ['postgres', {}],
  ['postgres', { partitions: 2 }],
  ['dynamodb', {}],
])(
  'ING-15: on %s with %j, the invoice fails for reused ids, and is complete once the rejects are loaded',
  async (store, members) => {
    await using site = new Deployment(servers, root);
    site.set({
      ...settingsOf(store, servers),
      TIDEMARK_DATA: site.path('data'),
      TIDEMARK_TABLES_DIR: site.path('tables'),
    });
    site.set({ INGEST_QUEUE_BYTES: '100000000' });
    site.saveTable('calls', { ...TABLE, ...members });
    await createStore(site, store);
    await site.start();
    const urls = { acme: site.urls.ingest, globex: (await site.addReplica('ingest')).url };

    for (const sentAt of [1, 2])
      for (let round = 0; round < ROUNDS; round++) {
        const sending = Object.entries(urls).map(([customer, url]) =>
          untilPasses(async () => {
            const body = JSON.stringify(batchOf(round, customer, sentAt));
            expect((await post(`${url}/v1/ingest?table=calls`, body)).status).toBe(200);
          }),
        );
        await Promise.all(sending);
      }

    // Of the six records of a round, one is stored.
    const accept = `--accept rejects=${5 * ROUNDS}`;
    const invoice = 'invoice calls usage invoices --by customer --month 2026-01 --first --csv';
    expect(await site.run(...invoice.split(' '))).toMatchObject({ code: 1, stderr: expect.stringContaining(accept) });
    const file = site.write('recovered.ndjson', await site.tidemark('table', 'rejects', 'calls', 'print', '--new-ids'));
    await site.tidemark('ingest', file, '--table', 'calls');
    const rows = await site.tidemark(...`${invoice} ${accept}`.split(' '));
    for (const customer of ['acme', 'globex']) expect(rows).toContain(`${customer},${3 * ROUNDS},${111 * ROUNDS}`);
  },
  240_000,
);

test.each<Store>(['sqlite', 'postgres', 'dynamodb'])(
  'ING-15: on %s, an id that ingest has forgotten makes a reject of another record, and none of a retry',
  async (store) => {
    await using site = new Deployment(servers, root);
    site.set({
      ...settingsOf(store, servers),
      TIDEMARK_DATA: site.path('data'),
      TIDEMARK_TABLES_DIR: site.path('tables'),
    });
    site.set({ INGEST_QUEUE_BYTES: '100000000', INGEST_DEDUPE: 'embedded' });
    site.saveTable('calls', TABLE);
    await createStore(site, store);
    await site.start();
    const send = async (record: object) => {
      const body = JSON.stringify({ id: 'r1', time: '2026-01-05', ...record });
      const response = await post(`${site.urls.ingest}/v1/ingest?table=calls`, body);
      expect(response.status).toBe(200);
      return response.text();
    };
    await send({ customer: 'acme', n: 100, sent_at: 1 });
    await site.tidemark('query', 'calls', 'usage', '--wait');

    await site.stop(['ingest']);
    rmSync(site.path('data/dedupe'), { recursive: true });
    await site.start(['ingest']);
    expect(await send({ customer: 'globex', n: 900 })).not.toContain('duplicate');
    await send({ customer: 'acme', n: 100, sent_at: 2 });

    const invoice = 'invoice calls usage invoices --by customer --month 2026-01 --first --csv';
    const accept = '--accept rejects=1';
    expect(await site.run(...invoice.split(' '))).toMatchObject({ code: 1, stderr: expect.stringContaining(accept) });
    const file = site.write('recovered.ndjson', await site.tidemark('table', 'rejects', 'calls', 'print', '--new-ids'));
    await site.tidemark('ingest', file, '--table', 'calls');
    const rows = await site.tidemark(...`${invoice} ${accept}`.split(' '));
    for (const row of ['acme,1,100', 'globex,1,900']) expect(rows).toContain(row);
  },
  240_000,
);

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
  expect(query.stderr).toMatch(/--skip-retries --tenant eu\n.* add --invoices/);
}, 240_000);
