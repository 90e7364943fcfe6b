/** The cases of libraries.all.spec.ts on Postgres, and a kill between events and rejects. */
import { until } from '@tidemark/kernel/testing';
import pg from 'pg';
import { serverTests } from '@tidemark/tools-services/testing';
import { buildServices } from '../testing/service-process.ts';
import { LIBRARY_CASES, postWithToken } from './library-cases.ts';
import { SenderSite } from './sender-site.ts';
import { startLibrarySite } from './library-site.ts';

beforeAll(buildServices, 120_000);

/** While the test holds the lock, the queue stores events at once, and rejects wait. */
const HOLD_REJECTS = `
  SELECT pg_advisory_lock(30);
  CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(30); RETURN NEW; END';
  CREATE TRIGGER hold BEFORE INSERT ON queue_batches FOR EACH ROW
    WHEN (position('killed_rejected' IN NEW.messages) > 0) EXECUTE FUNCTION hold()`;
const WAITING = `FROM pg_locks WHERE locktype = 'advisory' AND objid = 30 AND NOT granted`;

describe('on Postgres', () => {
  let starting: Promise<SenderSite> | undefined;
  afterAll(async () => (await starting)?.remove());
  const postgresTest = serverTests('postgres');
  const siteOn = (url: string) => (starting ??= startLibrarySite({ TIDEMARK_STORE: 'postgres', DATABASE_URL: url }));

  const BODY = [{ event_id: 'a' }, 'bad', { event_id: 'b' }];

  postgresTest(
    'SND-1: ingest is killed between the events and the rejects, and has not answered',
    async ({ endpoint }) => {
      const site = await siteOn(endpoint);
      const database = new pg.Client(endpoint);
      await database.connect();
      await database.query(HOLD_REJECTS);
      const answered = postWithToken(site.address('killed'), BODY).catch(() => 'no response');
      await until(async () => (await database.query(`SELECT ${WAITING}`)).rowCount !== 0);
      await site.service('ingest').destroy();
      await database.query(`SELECT pg_terminate_backend(pid, 10000) ${WAITING}`);
      await database.end();
      expect(await answered).toBe('no response');
      await site.start('ingest');
      expect([await site.ops('0.killed'), await site.ops('0.killed_rejected')].map(({ length }) => length)).toEqual([
        2, 0,
      ]);
    },
  );

  for (const [title, run] of LIBRARY_CASES.slice(0, -1))
    postgresTest(title, async ({ endpoint }) => run(await siteOn(endpoint)));

  // After the other cases, during which the claim of the killed process has lapsed, or nearly so.
  postgresTest('SND-1: the repeat of that request stores the reject, and no event twice', async ({ endpoint }) => {
    const site = await siteOn(endpoint);
    site.proxy.beforeRefusal = async () => {};
    let status = 503;
    while (status === 503) status = await postWithToken(site.address('killed'), BODY);
    expect(status).toBe(200);
    expect(await site.records('0.killed')).toEqual([BODY[0], BODY[2]]);
    expect(await site.records('0.killed_rejected')).toMatchObject([{ text: '"bad"' }]);
  });

  for (const [title, run] of LIBRARY_CASES.slice(-1))
    postgresTest(title, async ({ endpoint }) => run(await siteOn(endpoint)));
});
