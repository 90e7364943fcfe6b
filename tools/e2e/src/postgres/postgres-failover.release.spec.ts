import { SeededRandom, until } from '@tidemark/kernel/testing';
import { promote, standbyTests } from '@tidemark/tools-services/testing';
import { TcpProxy } from '@tidemark/tools-services';
import { query } from '../testing/postgres-address.ts';
import { type Site, withSite } from './postgres-alone.ts';
import { buildServices } from '../testing/service-process.ts';

beforeAll(buildServices);

async function untilSql(endpoint: string, condition: string): Promise<void> {
  await until(async () => (await query(endpoint, `SELECT ${condition} AS holds`)).rows[0].holds === true);
}

let address: TcpProxy | undefined;
afterEach(() => address?.close());

/** Sessions land on the standby while it only reads, and have to be given up when it is promoted. */
async function failOver(site: Site, standby: string): Promise<void> {
  address?.leadTo(standby);
  await site.untilReady(503);
  await promote(standby);
  await site.untilReady(200);
}

const standbyTest = standbyTests();

standbyTest(
  'BRK-4, DDP-2, RLY-4, OPS-1: a failover to a synchronous standby under load loses, doubles and reorders nothing',
  async (standby, primary) => {
    await query(primary, `ALTER SYSTEM SET synchronous_standby_names = '*'`, 'SELECT pg_reload_conf()');
    await untilSql(primary, `EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')`);
    address = await TcpProxy.before(primary);
    await withSite({ databaseUrl: address.url, random: new SeededRandom(1) }, async (site) => {
      await site.underLoad(async () => {
        await site.untilAnswered(100);
        await failOver(site, standby);
        await site.untilAnswered(100);
      });
      await site.verify();
    });
  },
  180_000,
);

const otherStandbyTest = standbyTests();

otherStandbyTest(
  'FLD-3: after a failover that lost events, documents follow what is left of the log, although it is shorter than before',
  async (standby, primary) => {
    address = await TcpProxy.before(primary);
    await withSite({ databaseUrl: address.url, random: new SeededRandom(2) }, async (site) => {
      await site.underLoad(() => site.untilAnswered(50));
      await site.verify();
      await query(standby, `ALTER SYSTEM SET primary_conninfo = ''`, 'SELECT pg_reload_conf()');
      await untilSql(standby, 'NOT EXISTS (SELECT FROM pg_stat_wal_receiver)');
      await site.underLoad(() => site.untilAnswered(100));
      await site.verify();
      await failOver(site, standby);
      await site.underLoad(() => site.untilAnswered(20));
      await site.verify({ mayLose: true });
    });
  },
  180_000,
);
