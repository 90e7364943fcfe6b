import { SeededRandom } from '@tidemark/kernel/testing';
import { SmallDisk, pooledTests, serverTests } from '@tidemark/tools-services/testing';
import type { ServiceName } from '../testing/launcher.ts';
import { TcpProxy } from '@tidemark/tools-services';
import { query } from '../testing/postgres-address.ts';
import { withSite } from './postgres-alone.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';

const SERVICES: readonly ServiceName[] = ['relay', 'ingest', 'fold-worker'];

beforeAll(buildServices);

const postgresTest = serverTests('postgres');

/** How each service ends that cannot use the database: in one line. */
async function expectRefusal(databaseUrl: string, why: RegExp): Promise<void> {
  for (const service of SERVICES) {
    const address = { relay: 'RELAY_ADDR', ingest: 'INGEST_ADDR', 'fold-worker': 'FOLD_ADDR' }[service];
    const settings = { TIDEMARK_STORE: 'postgres', DATABASE_URL: databaseUrl, [address]: '127.0.0.1:0' };
    const { code, stderr } = await new ServiceProcess(service, settings).exited;
    expect([service, code, stderr]).toEqual([service, 1, expect.stringMatching(/^[^\n]+\n$/)]);
    expect(stderr).toMatch(why);
  }
}

/** The same server by another database or user. */
function urlOf(endpoint: string, parts: { readonly database?: string; readonly user?: string }): string {
  const url = new URL(endpoint);
  if (parts.database !== undefined) url.pathname = parts.database;
  if (parts.user !== undefined) url.username = parts.user;
  return url.href;
}

postgresTest(
  'OPS-6: every service refuses a database that it cannot use, in one line that says why',
  async ({ endpoint }) => {
    await query(endpoint, `CREATE DATABASE latin ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0`);
    await expectRefusal(
      urlOf(endpoint, { database: 'latin' }),
      /has the encoding LATIN1.* needs UTF8 \(CREATE DATABASE/,
    );
    await query(endpoint, 'CREATE DATABASE narrow', 'CREATE ROLE reader LOGIN');
    const narrow = urlOf(endpoint, { database: 'narrow' });
    await query(narrow, 'REVOKE CREATE ON SCHEMA public FROM PUBLIC');
    await expectRefusal(urlOf(narrow, { user: 'reader' }), /denied a permission .*permission denied for schema public/);
  },
  180_000,
);

pooledTests()(
  'SEC-1: every service refuses a pooler that drops the schema of the URL, in one line with the cure',
  (pooler) =>
    expectRefusal(
      `${pooler}?sslmode=disable&options=-c%20search_path%3Dstaging`,
      /has the search_path .*, not staging as its URL specifies: .*ALTER ROLE \.\.\. SET search_path = staging/,
    ),
);

const TROUBLE = 'OPS-1, OPS-6: a database that is away, silent or read-only makes services unready, and loses nothing';
postgresTest(
  TROUBLE,
  async (postgres) => {
    const { endpoint, server } = postgres;
    const address = await TcpProxy.before(endpoint);
    const readOnly = (value: string) => () =>
      query(endpoint, `ALTER SYSTEM SET default_transaction_read_only = ${value}`, 'SELECT pg_reload_conf()');
    const troubles: readonly (readonly [begin: () => unknown, end: () => unknown])[] = [
      [() => server.crash(), () => server.restart()],
      [() => address.cut(), () => address.heal()],
      [readOnly('on'), readOnly('off')],
    ];
    try {
      await withSite({ databaseUrl: address.url, random: new SeededRandom(3) }, async (site) => {
        await site.underLoad(async () => {
          for (const [begin, end] of troubles) {
            await site.untilAnswered(20);
            await begin();
            await site.untilReady(503);
            await end();
            await site.untilReady(200);
          }
          await site.untilAnswered(20);
        });
        await site.verify();
      });
    } finally {
      address.close();
    }
  },
  240_000,
);

const FULL = 'OPS-6: a full disk under the tables stops events, loses none, and lets them in when there is space again';
let disk: SmallDisk | null = null;
// After the server has been stopped.
afterAll(() => disk?.remove());

postgresTest(
  FULL,
  async (postgres) => {
    const small = (disk = SmallDisk.mount(FULL, 64));
    if (small === null) return;
    await query(postgres.endpoint, `CREATE TABLESPACE small LOCATION '${small.folder}'`);
    await query(postgres.endpoint, 'CREATE DATABASE small TABLESPACE small');
    const databaseUrl = urlOf(postgres.endpoint, { database: 'small' });
    await withSite({ databaseUrl, random: new SeededRandom(4) }, async (site) => {
      await site.underLoad(async () => {
        await site.untilAnswered(20);
        small.fill();
        await site.untilRefused();
        small.free();
        await site.untilAnswered(20);
      });
      await site.verify();
    });
  },
  240_000,
);
