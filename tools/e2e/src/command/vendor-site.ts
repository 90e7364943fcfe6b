import type { Store } from '../model/model.ts';
import { Deployment } from '../testing/deployment.ts';
import { root } from '../testing/root.ts';
import type { Servers } from '../testing/servers.ts';
import { createStore, settingsOf } from '../testing/stores.ts';

export const COSTS = {
  id_field: 'whole-row',
  require_id: true,
  revision: 1,
  totals: { usage: { by: [{ field: 'date', every: 'day' }, 'customer'], sum: ['cost'] } },
};

export const csvOf = (...rows: string[]): string => ['date,customer,cost', ...rows, ''].join('\n');

/** An export with one row for each day, from the first of the month. A cost of null leaves its day out. */
export const daysOf = (month: string, costs: (number | null)[], customer = 'acme'): string =>
  csvOf(...costs.flatMap((cost, at) => (cost === null ? [] : `2026-${month}-0${at + 1},${customer},${cost}`)));

/** Takes the exports of a vendor to invoices. */
export class VendorSite extends Deployment {
  static async create(store: Store = 'sqlite', servers: Servers | null = null): Promise<VendorSite> {
    const site = new VendorSite(servers, root);
    site.set({ TIDEMARK_DATA: site.path('data'), TIDEMARK_TABLES_DIR: site.path('tables') });
    if (servers !== null) site.set({ ...settingsOf(store, servers), INGEST_QUEUE_BYTES: '100000000' });
    site.saveTable('costs', COSTS);
    await createStore(site, store);
    site.write('so-far.csv', daysOf('04', [10, 10, 4]));
    site.write('final.csv', daysOf('04', [10, 10, 10, 10]));
    site.write('discounted.csv', daysOf('04', [9, 9, 9, 9]));
    site.write('may.csv', daysOf('05', [7]));
    return site;
  }

  /** `line` is split at spaces. */
  command(line: string): ReturnType<Deployment['run']> {
    return this.run(...line.split(' '));
  }

  succeed(line: string): Promise<string> {
    return this.tidemark(...line.split(' '));
  }

  /** Returns the count and the sum of the whole table, such as `4,40`. */
  async sum(table: string): Promise<string> {
    return rowsOf(await this.succeed(`query ${table} usage --wait --csv`)).join();
  }

  /** Returns the invoice's rows. April is the first month. */
  async bill(table: string, month = '04 --first'): Promise<string[]> {
    return rowsOf(
      await this.succeed(`invoice ${table} usage ${table}-bills --by customer --csv --month 2026-${month}`),
    );
  }
}

const rowsOf = (csv: string): string[] => csv.trim().split(/\r?\n/).slice(1);

/** Replaces an export before its invoice, and again after it. */
export async function billRestatedExports(site: VendorSite, table: string): Promise<void> {
  const replace = (files: string): Promise<string> => site.succeed(`ingest ${files} --table ${table} --replace --yes`);
  expect(await replace('so-far.csv')).toMatch(/^usage +2026-04 +0 +3$/m);
  expect(await replace('final.csv')).toMatch(/^usage +2026-04 +3 +4$/m);
  expect(await site.bill(table)).toEqual(['2026-04-01/2026-05-01,false,acme,4,40']);
  await replace('may.csv discounted.csv');
  await expect(site.bill(table, '05')).rejects.toThrow('--accept changed=1');
  expect((await site.bill(table, '05 --accept changed=1')).sort()).toEqual([
    '2026-04-01/2026-05-01,true,acme,0,-4',
    '2026-05-01/2026-06-01,false,acme,1,7',
  ]);
}
