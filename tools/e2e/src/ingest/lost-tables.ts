import { mkdirSync, renameSync } from 'node:fs';
import { until } from '@tidemark/kernel/testing';
import { QueueSite, withIds } from '../queue/queue-site.ts';

export const TITLE = 'ING-9: an ingest that has lost its tables takes no events, and a running one keeps them';
const ORDER = withIds('order', 1);

export async function loseTables(stores: NodeJS.ProcessEnv): Promise<void> {
  await using site = new QueueSite({ ...stores, INGEST_QUEUE_BYTES: '10000000' });
  site.addTenant('acme');
  await site.start('ingest');
  expect(await site.post(ORDER, 'acme')).toMatchObject({ status: 200, succeeded: 1 });

  renameSync(site.path('tables'), site.path('kept'));
  mkdirSync(site.path('tables'));
  await until(async () => (await site.warnings()).some((warning) => warning.includes('keeps the tables')));
  expect(await site.post(ORDER, 'acme')).toMatchObject({ status: 200, duplicates: 1 });
  expect(await doctorSays(site)).toMatch(/error +tables +ingest: the folder: has no tenants any more/);

  await restartIngest(site, undefined);
  await expectLost(site, 'TIDEMARK_TABLES_DIR is not set');
  await restartIngest(site, site.path('tables'));
  await expectLost(site, 'the tables folder has no tenants');

  renameSync(site.path('kept'), site.path('tables'));
  await until(async () => (await fetch(`${site.urls.ingest}/readyz`)).ok);
  expect(await site.post(ORDER, 'acme')).toMatchObject({ status: 200, duplicates: 1 });
  expect(await site.warnings()).toEqual([]);
}

async function restartIngest(site: QueueSite, folder: string | undefined): Promise<void> {
  await site.stop(['ingest']);
  site.env['TIDEMARK_TABLES_DIR'] = folder;
  await site.start('ingest');
}

async function expectLost(site: QueueSite, cause: string): Promise<void> {
  const ready = await fetch(`${site.urls.ingest}/readyz`);
  expect([ready.status, await ready.json()]).toMatchObject([
    503,
    { checks: { tables: expect.stringContaining(cause) } },
  ]);
  for (const route of ['/v1/ingest?table=events', '/v1/in/acme/usage']) {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' };
    const response = await fetch(`${site.urls.ingest}${route}`, request);
    const { status, headers } = response;
    expect([status, headers.get('retry-after'), headers.get('tidemark-outcome')]).toEqual([503, '5', 'not-done']);
    expect(await response.text()).toContain(cause);
  }
  expect(await doctorSays(site)).toMatch(
    new RegExp(`error +tables +ingest takes no events: ${cause}[^]*without tables`),
  );
}

async function doctorSays(site: QueueSite): Promise<string> {
  const { stdout } = await site.tidemark('doctor', '--ingest', site.urls.ingest);
  return stdout;
}
