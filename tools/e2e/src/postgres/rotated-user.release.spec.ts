// The cases of the driver's schema-guard.all.spec.ts, on running services and with `doctor`.
import { serverTests } from '@tidemark/tools-services/testing';
import { Deployment } from '../testing/deployment.ts';
import { eventually } from '../testing/eventually.ts';
import { SERVICES } from '../testing/fixture.ts';
import { query } from '../testing/postgres-address.ts';
import { root } from '../testing/root.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';

beforeAll(buildServices, 120_000);

const postgresTest = serverTests('postgres');

const RECOVERY_MS_MAX = 30_000;
const ADVICE = 'ALTER ROLE second SET search_path = live';

postgresTest(
  'a new user without the search path loses no event, and begins no installation',
  async ({ endpoint }) => {
    await query(
      endpoint,
      'CREATE ROLE owner LOGIN; CREATE SCHEMA live AUTHORIZATION owner; GRANT CREATE ON SCHEMA public TO owner',
      'CREATE ROLE first LOGIN IN ROLE owner; CREATE ROLE second LOGIN IN ROLE owner',
      'ALTER ROLE owner SET search_path = live; ALTER ROLE first SET search_path = live',
    );
    await using site = new Deployment(null, root);
    const mount = (user: string, parameters = '') =>
      site.write('url', `postgres://${user}@${new URL(endpoint).host}/postgres${parameters}`);
    const send = async (amount: number) => {
      const response = await site.fetch('ingest', '/v1/ingest?table=calls', {
        body: { event_id: `e${amount}`, amount },
      });
      expect(response.status).toBe(200);
    };
    const expectSum = async (amount: number) =>
      expect(await site.get('fold-worker', '/v1/streams/0.calls/totals/usage')).toMatchObject({
        rows: [{ sum: { amount } }],
      });
    site.saveTable('calls', { totals: { usage: { by: ['event_id'], sum: ['amount'] } } });
    site.set({ TIDEMARK_DATA: site.path('data'), TIDEMARK_TABLES_DIR: site.path('tables') });
    site.set({ TIDEMARK_STORE: 'postgres', DATABASE_URL_FILE: mount('owner') });
    await site.start();
    await site.stop();
    mount('first');
    await site.start();
    await send(1);

    mount('second');
    await query(endpoint, 'DROP ROLE first');
    await eventually(async () => {
      await send(10);
      for (const name of SERVICES) expect((await site.fetch(name, '/readyz')).status).toBe(200);
      await expectSum(11);
    }, RECOVERY_MS_MAX);
    expect(site.service('ingest').warnings().join()).toContain(ADVICE);
    expect(await site.run('doctor')).toMatchObject({ code: 1, stdout: expect.stringContaining(ADVICE) });

    await site.stop();
    for (const name of SERVICES) {
      const refused = new ServiceProcess(name, site.env);
      expect(await refused.exited).toMatchObject({ code: 1, stderr: expect.stringContaining(ADVICE) });
    }
    expect((await query(endpoint, `SELECT tablename FROM pg_tables WHERE schemaname = 'public'`)).rows).toEqual([]);

    await query(endpoint, ADVICE);
    mount('second', '?schema=staging');
    const ignored = expect.stringMatching(/error +stores .*uses the schema live, not staging/);
    expect(await site.run('doctor')).toMatchObject({ code: 1, stdout: ignored });
    mount('second');
    await site.start();
    await send(100);
    await eventually(() => expectSum(111));
  },
  240_000,
);
