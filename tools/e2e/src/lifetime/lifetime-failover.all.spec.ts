import { until } from '@tidemark/kernel/testing';
import { connectPostgres } from '@tidemark/op-store/postgres';
import { idsOf, someOps } from '@tidemark/op-store/testing';
import { systemClock, systemRandom, systemSleeper } from '@tidemark/service-kit/system';
import { promote, standbyTests } from '@tidemark/tools-services/testing';
import pg from 'pg';
import { closedAfterTest } from '../testing/lifetime-places.ts';

const open = async (url: string) =>
  closedAfterTest(
    await connectPostgres({ url, clock: systemClock, sleeper: systemSleeper, random: systemRandom, warn() {} }),
  );

standbyTests()(
  'LIF-11, LIF-12: a promoted standby gives no seq again, also to a role that may only change rows',
  async (standby, primary) => {
    const original = await open(primary);
    await original.lifetime.enable();
    const client = new pg.Client({ connectionString: standby });
    await client.connect();
    closedAfterTest({ close: () => client.end() });
    await until(async () => (await client.query(`SELECT FROM pg_class WHERE relname = 'log_lifetime'`)).rowCount !== 0);
    expect(await (await open(standby)).lifetime.beginTimeline()).toBe(false);
    await promote(standby);
    await client.query(
      'CREATE ROLE app LOGIN; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO app',
    );
    expect(await original.opStore.append('s', someOps(1, 'lost'))).toEqual([{ kind: 'stored', seq: 1n }]);
    const { opStore, lifetime } = await open(Object.assign(new URL(standby), { username: 'app' }).href);
    await opStore.append('s', someOps(1, 'new'));
    expect(idsOf(await opStore.read('s', 1n, 9))).toEqual(['new-1']);
    expect(await lifetime.save('s', await lifetime.stream('s'))).toBe(true);
    expect((await client.query('SELECT format FROM op_store_format')).rows).toEqual([{ format: 2 }]);
  },
  120_000,
);
