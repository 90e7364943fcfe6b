/** A switch after which the old primary stays reachable, but read-only. */
import { until } from '@tidemark/kernel/testing';
import { promote, standbyTests } from '@tidemark/tools-services/testing';
import { query } from '../testing/postgres-address.ts';
import { buildServices } from '../testing/service-process.ts';
import { StandbySite, TOTAL } from './standby-site.ts';

const standbyTest = standbyTests();

jest.setTimeout(240_000);
beforeAll(buildServices);

async function setReadOnly(server: string, value: 'on' | 'off'): Promise<void> {
  await query(server, `ALTER SYSTEM SET default_transaction_read_only = ${value}`, 'SELECT pg_reload_conf()');
  const isSet = `SELECT WHERE current_setting('default_transaction_read_only') = '${value}'`;
  await until(async () => (await query(server, isSet)).rowCount === 1);
}

standbyTest('totals are served while the only primary is read-only, and go on afterwards', async (...servers) => {
  await using site = await StandbySite.create(...servers);
  await site.start();
  await site.send(20);
  await site.untilCounted();
  await setReadOnly(site.primary, 'on');
  await until(async () => (await site.statusOf('fold-worker', '/readyz')) === 503);
  expect(await site.get('fold-worker', TOTAL)).toMatchObject({ rows: [{ count: 20 }] });
  await setReadOnly(site.primary, 'off');
  await site.send(20);
  await site.expectExactTotal();
});

// This test is the last, because it promotes the standby.
standbyTest('OPS-10: a fold-worker leaves the old primary when its address moves without a cut', async (...servers) => {
  await using site = await StandbySite.create(...servers);
  await site.startWith('fold-worker', site.address.url);
  await site.sendAndRead(5);
  await site.untilCounted();
  await site.stop(['relay', 'ingest']);
  await setReadOnly(site.primary, 'on');
  await site.pauseStandby();
  await promote(site.standby);
  site.address.leadTo(site.primary);
  site.set({ DATABASE_URL: site.standby });
  await site.start(['relay', 'ingest']);
  await site.sendAndRead(30);

  site.address.redirect(site.standby);
  await site.sendAndRead(50);
  await site.untilCounted();
  const printed = await site.tidemark('query', 'calls', 'usage', '--strict', '--accept', 'restores=1', '--json');
  expect(JSON.parse(printed)).toMatchObject({ count: site.sent });
});
