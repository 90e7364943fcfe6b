// Ingest with its queue and its ids in one Postgres, for tables with a retention.
import { randomBytes } from 'node:crypto';
import { connectPostgresBroker } from '@tidemark/broker/postgres';
import { connectPostgresDeduplicator } from '@tidemark/dedupe/postgres';
import { IngestService, fixedTables, openTable } from '@tidemark/ingest';
import { ManualTime, SeededRandom, until } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import pg from 'pg';

const HOUR_MS = 3_600_000;
/** The occurrences of both tables with a retention change at this time. */
const BOUNDARY_MS = 500_000 * HOUR_MS;
const RETENTIONS_MS = { forever: 0, hour: HOUR_MS, two_hours: 2 * HOUR_MS };

/** The schema precedes pg_catalog in the search path, so its function replaces the database's clock. */
const CREATE_CLOCK = `
  CREATE TABLE spec_clock AS SELECT ${BOUNDARY_MS - 1000}::bigint AS ms;
  CREATE FUNCTION clock_timestamp() RETURNS timestamptz LANGUAGE sql
  AS 'SELECT to_timestamp(ms / 1000) FROM spec_clock'`;

interface Result {
  readonly op: string;
  readonly ok?: true;
  readonly duplicate?: true;
}

interface Site {
  /** The clock of ingest. Both clocks begin a second before the boundary. */
  readonly time: ManualTime;
  readonly reserve: jest.SpyInstance;
  readonly load: IngestService['load'];
  advanceDatabase(ms: number): Promise<unknown>;
  post(table: string, ids: readonly string[]): Promise<Result[]>;
  /** Returns the first column as numbers. */
  select(text: string): Promise<number[]>;
}

const postgresTest = serverTests('postgres');
const ignore = (): void => {};

function siteTest(title: string, run: (site: Site) => Promise<void>): void {
  postgresTest(title, async ({ endpoint }) => {
    const schema = `joint_${randomBytes(6).toString('hex')}`;
    const url = new URL(endpoint);
    url.searchParams.set('options', `-csearch_path=${schema},pg_catalog`);
    const client = new pg.Client(url.href);
    await client.connect();
    await client.query(`CREATE SCHEMA ${schema}; ${CREATE_CLOCK}`);
    const time = new ManualTime(BOUNDARY_MS - 1000);
    const runtime = { clock: time, sleeper: time, random: new SeededRandom(1), warn: ignore };
    const options = { ...runtime, url: url.href, acquireTimeoutMs: 30_000 };
    const broker = await connectPostgresBroker({ ...options, caFileSetting: 'INGEST_PG_CA_FILE' });
    const deduplicator = await connectPostgresDeduplicator(options);
    const tables = Object.entries(RETENTIONS_MS).map(([name, retentionMs]) => ({ ...openTable(name), retentionMs }));
    const service = new IngestService({
      broker,
      deduplicator,
      publishJointly: broker.jointlyWith(deduplicator.committedIds),
      tables: fixedTables({ '0': tables }),
      clock: time,
      sleeper: time,
      leaseMs: 30_000,
      log: { info: ignore, warn: ignore, error: ignore },
      metrics: { count: ignore, rejected: ignore, kept: ignore, unsigned: ignore, published: ignore, window: ignore },
    });
    try {
      await broker.openQueue('0', 1n << 30n);
      await run({
        time,
        reserve: jest.spyOn(deduplicator, 'reserve'),
        load: service.load,
        advanceDatabase: (ms) => client.query('UPDATE spec_clock SET ms = ms + $1', [ms]),
        async post(table, ids) {
          const body = Buffer.from(JSON.stringify(ids.map((id) => ({ event_id: id }))));
          const request = { tenant: '0', table, contentType: 'application/json', body, receivedMs: time.now() };
          const response = await service.ingest({ ...request, hasDetails: true });
          expect(response.status).toBe(200);
          return JSON.parse(response.body).results;
        },
        select: async (text) => (await client.query({ text, rowMode: 'array' })).rows.map(([cell]) => Number(cell)),
      });
    } finally {
      await Promise.all([broker.close(), deduplicator.close()]);
      await client.query(`DROP SCHEMA ${schema} CASCADE`).finally(() => client.end());
    }
  });
}

const QUEUED = 'SELECT max(nth + count) - 1 FROM queue_batches';

siteTest('DDP-8: a retry in the next occurrence is a duplicate, until the retention ends', async (site) => {
  const advance = async (ms: number): Promise<void> => {
    await site.advanceDatabase(ms);
    site.time.advance(ms);
  };
  const [first] = await site.post('hour', ['a']);
  expect(site.reserve).not.toHaveBeenCalled();
  expect(await site.select('SELECT count(fingerprint) FROM dedupe_ids WHERE fingerprint_claim = claim')).toEqual([1]);
  await advance(HOUR_MS - 1000);
  expect(await site.post('hour', ['a'])).toMatchObject([{ duplicate: true, op: first!.op }]);
  expect(await site.select(QUEUED)).toEqual([1]);
  await advance(1000);
  const [second] = await site.post('hour', ['a']);
  expect(second).toMatchObject({ ok: true, op: expect.not.stringContaining(first!.op) });
  expect(await site.select(QUEUED)).toEqual([2]);
});

for (const ahead of ['ingest', 'the database'])
  siteTest(`DDP-7: the database decides the occurrence if the clock of ${ahead} is ahead`, async (site) => {
    if (ahead === 'ingest') site.time.advance(1000);
    else await site.advanceDatabase(1000);
    const [[first]] = await Promise.all([site.post('hour', ['a']), site.post('forever', ['b'])]);
    expect(site.reserve).toHaveBeenCalledTimes(1);
    const occurrence = ahead === 'ingest' ? BOUNDARY_MS : BOUNDARY_MS + HOUR_MS;
    expect(await site.select('SELECT occurrence FROM dedupe_claims')).toEqual([occurrence]);
    expect(await site.post('hour', ['a'])).toMatchObject([{ duplicate: true, op: first!.op }]);
    expect(await site.select(QUEUED)).toEqual([2]);
  });

siteTest('ING-2: tables share a transaction, and each id is swept after its own retention', async (site) => {
  // Ingest then knows the erasures of each table, so the later requests reach the queue together.
  for (const table of Object.keys(RETENTIONS_MS)) await site.post(table, ['first']);
  // Posts begin together only if the stores have recently completed as many records.
  const earlier = await site.load.enter('0', 1);
  earlier?.advance(1000);
  earlier?.end();
  const ids = Array.from({ length: 300 }, (_, nth) => `id-${nth}`);
  await Promise.all([
    // The first post has a round of the CPU to itself, and the others share the next.
    site.post('forever', ['second']),
    site.post('hour', ids.slice(0, 150)),
    site.post('hour', ids.slice(150)),
    site.post('two_hours', ids.slice(0, 20)),
    site.post('forever', ids.slice(0, 5)),
  ]);
  expect(site.reserve).not.toHaveBeenCalled();
  expect(await site.select('SELECT max(count) FROM queue_batches')).toEqual([325]);
  const claimSizes = await site.select('SELECT count(*) FROM dedupe_ids GROUP BY claim ORDER BY 1');
  expect(claimSizes).toEqual([1, 1, 1, 1, 5, 20, 44, 256]);
  for (const left of [28, 7]) {
    await site.advanceDatabase(HOUR_MS);
    await until(async () => {
      site.time.advance(10_000);
      const [count] = await site.select('SELECT count(*) FROM dedupe_ids');
      return count === left;
    });
  }
});

siteTest('ING-2: the plan that was made for empty tables reads few ids of grown ones', async (site) => {
  await site.select('VACUUM ANALYZE dedupe_ids, dedupe_claims');
  const statistics = `FROM pg_stat_user_tables WHERE relid = 'dedupe_ids'::regclass`;
  await site.select('ALTER TABLE dedupe_ids SET (autovacuum_enabled = off)');
  // A session reports its counters after a transaction, at most once a second.
  let posted = 0;
  await until(async () => {
    site.time.advance(1);
    await site.post(
      'hour',
      Array.from({ length: 50 }, () => `id-${posted++}`),
    );
    const [inserted] = await site.select(`SELECT n_tup_ins ${statistics}`);
    return inserted! >= 250;
  });
  expect(await site.select(`SELECT seq_tup_read + idx_tup_fetch ${statistics}`)).toEqual([0]);
});
