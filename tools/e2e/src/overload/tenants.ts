import { Deployment } from '../testing/deployment.ts';
import { buildRelease, current } from '../testing/release.ts';
import { LAST_RELEASE } from '@tidemark/tools-services';

export const TENANTS = Array.from({ length: 200 }, (_, nth) => `t${nth}`);

export const TABLE = { id_field: 'event_id', revision: 1, totals: { usage: { by: [], sum: ['amount'] } } };

export async function buildUnderTest(): Promise<string> {
  return process.env.TIDEMARK_LAST_RELEASE === '1' ? buildRelease(LAST_RELEASE) : current;
}

/** A deployment with the pools of the chart's preset, in which each tenant has the table `calls`. Nothing runs yet. */
export async function deployTenants(databaseUrl: string): Promise<Deployment> {
  const site = new Deployment(null, await buildUnderTest());
  for (const tenant of TENANTS) site.saveTable('calls', TABLE, tenant);
  site.set({
    TIDEMARK_STORE: 'postgres',
    DATABASE_URL: databaseUrl,
    TIDEMARK_DATA: site.path('data'),
    TIDEMARK_TABLES_DIR: site.path('tables'),
    RELAY_PG_POOL_MAX: '8',
    FOLD_PG_POOL_MAX: '6',
  });
  return site;
}

export const eventOf = (amount: number): string => JSON.stringify({ event_id: `e${amount}`, amount });
