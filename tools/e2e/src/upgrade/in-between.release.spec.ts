/**
 * Repeats four cases with the releases between the first one that has their feature and the last one. Those two run in
 * `variations`, so this file is not part of the release list.
 */
import {
  FOURTH_RELEASE,
  LAST_RELEASE,
  type Release,
  releasesFrom,
  SEVENTH_RELEASE,
  SIXTH_RELEASE,
  THIRD_RELEASE,
} from '@tidemark/tools-services';
import { STORES } from '../model/model.ts';
import { CallsSite, runOnOldTable } from '../partitions/job.ts';
import { buildRelease, current } from '../testing/release.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { BilledTable } from './billing.ts';
import { testImportsOf } from './imports.ts';
import { takeTurnsOnInvoices } from './invoices.ts';

const after = (first: Release): Release[] => releasesFrom(first).slice(1, -1);

let servers: Servers;

jest.setTimeout(600_000);
beforeAll(async () => void ([servers] = await Promise.all([startServers(), buildServices()])));
afterAll(() => servers.stop());

describe.each(STORES)('a split table with totals and an export on %s', (store) => {
  test.each(after(FOURTH_RELEASE))('OPS-5: continues after an upgrade from %s with a stop', async (release) => {
    await using site = await CallsSite.on(store, servers, await buildRelease(release));
    const table = await BilledTable.fill(site);
    await table.handOverTo(current);
  });
});

test.each(after(SIXTH_RELEASE))(
  'INV-3: the invoices of %s continue, and what they accepted stays accepted',
  async (release) => {
    await using site = await CallsSite.on('sqlite', undefined, await buildRelease(release));
    await takeTurnsOnInvoices(site, current, await buildRelease(LAST_RELEASE));
  },
);

describe.each(after(THIRD_RELEASE))('release %s on sqlite', (release) => {
  test('PAR-1, PAR-3: its table is split while a sender posts', async () => {
    await using site = await CallsSite.on('sqlite', servers, await buildRelease(release));
    await runOnOldTable(site);
  });
});

describe.each(after(SEVENTH_RELEASE))('release %s', (release) => testImportsOf(release));
