// Reuses ids, through two replicas of ingest at once or after ingest has forgotten them, and bills the rejects.
import { rmSync } from 'node:fs';
import type { Store } from '../model/model.ts';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { post } from '../testing/http.ts';
import { root } from '../testing/root.ts';
import type { Servers } from '../testing/servers.ts';
import { createStore, settingsOf } from '../testing/stores.ts';

export const TABLE = {
  id_field: 'id',
  require_id: true,
  ignore_in_repeats: ['sent_at'],
  revision: 1,
  totals: { usage: { by: ['customer', { field: 'time', every: 'day' }], sum: ['n'] } },
};
const ROUNDS = 5;

export const REUSED =
  'ING-15: on %s with %j, the invoice fails for reused ids, and is complete once the rejects are loaded';
export const FORGOTTEN =
  'ING-15: on %s, an id that ingest has forgotten makes a reject of another record, and none of a retry';

/** One id twice with other amounts, a true repeat, and a record without an id. The amounts add up to 111. */
function batchOf(round: number, customer: string, sentAt: number): object[] {
  const common = { customer, time: '2026-01-05', sent_at: sentAt };
  const reusing = [1, 10, 1].map((n) => ({ ...common, id: `r${round}`, n }));
  return [...reusing, { ...common, round, n: 100 }];
}

export async function billReusedIds(servers: Servers, store: Store, members: object): Promise<void> {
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
}

export async function billForgottenId(servers: Servers, store: Store): Promise<void> {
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
}
