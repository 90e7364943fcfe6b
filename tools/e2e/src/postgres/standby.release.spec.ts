/** What the services and the command do on a standby. */
import { until } from '@tidemark/kernel/testing';
import { startPooler } from '@tidemark/tools-services';
import { promote, standbyTests } from '@tidemark/tools-services/testing';
import { untilPasses } from '../testing/deployment.ts';
import { query } from '../testing/postgres-address.ts';
import { buildServices } from '../testing/service-process.ts';
import { StandbySite } from './standby-site.ts';

const standbyTest = standbyTests();

jest.setTimeout(240_000);
beforeAll(buildServices);

async function openPooler(site: StandbySite) {
  const pooler = await startPooler(site.address.url);
  if (pooler.kind !== 'started') throw new Error('this test needs PgBouncer');
  return {
    url: pooler.endpoint,
    /** The pooler keeps the sessions that it has, and opens more for these concurrent transactions. */
    openSessions: (length: number) =>
      Promise.all(Array.from({ length }, () => query(pooler.endpoint, 'SELECT pg_sleep(0.5)'))),
    [Symbol.asyncDispose]: () => site.killAll().then(() => pooler.server.stop()),
  };
}

async function push(site: StandbySite, id: string) {
  const op = { envelope_version: 1, op_id: id, lamport: 1, site: 1, author: '', wall_clock: '2026-03-10T00:00:00Z' };
  const ops = [{ ...op, target_kind: 'item', target_id: id, field: 'title', op_type: 'set', value: '1' }];
  await site.post('relay', '/streams/notes/ops', { body: { ops } });
}

standbyTest('OPS-10: a total is exact after the fold-worker has been led to a paused standby', async (...servers) => {
  await using site = await StandbySite.create(...servers);
  await site.startWith('fold-worker', site.address.url);
  await site.send(20);
  await site.untilCounted();
  await site.pauseStandby();
  await site.send(20);
  await site.untilCounted();

  site.address.leadTo(site.standby);
  const statuses = await site.sendAndRead(15);
  site.address.redirect(site.primary);
  await site.sendAndRead(30);
  await site.expectExactTotal();
  expect(statuses).toEqual(new Set([503]));
});

standbyTest(
  'OPS-10: a total is exact although PgBouncer mixes the primary with a paused standby',
  async (...servers) => {
    await using site = await StandbySite.create(...servers);
    await using pooler = await openPooler(site);
    await site.startWith('fold-worker', pooler.url);
    await site.send(20);
    await site.untilCounted();
    await site.pauseStandby();
    site.address.leadTo(site.standby);
    const statuses = await site.sendAndRead(15);
    site.address.redirect(site.primary);
    await pooler.openSessions(20);
    await site.sendAndRead(100);
    site.address.leadTo(site.primary);
    await site.expectExactTotal();
    expect(statuses).toEqual(new Set([503]));
  },
);

standbyTest('OPS-10: a relay on a standby serves pulls, but nothing that an invoice relies on', async (...servers) => {
  await using site = await StandbySite.create(...servers);
  await site.start();
  await push(site, 'before-restore');
  await site.stop(['relay']);
  site.set({ RELAY_RESTORED: 'once' });
  await site.start(['relay']);
  await push(site, 'after-restore');
  await site.send(20);
  await site.untilCounted();
  await site.pauseStandby();
  await push(site, 'unreplayed');
  const { head } = await site.get<{ head: number }>('relay', '/v1/streams/notes/head');
  await site.stop();
  site.set({ DATABASE_URL: site.standby, RELAY_STRICT_CURSOR: '1' });
  await site.launchOnNewPort('relay');

  const pulled = await site.tidemark('pull', 'notes', '--since', '1', '--json');
  expect(JSON.parse(pulled)).toMatchObject({ op_id: 'after-restore' });
  expect(await site.tidemark('pull', '0.calls', '--json')).toContain('e20');
  expect(await site.get('relay', '/v1/streams/notes/head?stale=1')).toMatchObject({ head: head - 1 });
  for (const options of [[], ['--views']]) await site.tidemark('log', 'verify', ...options);
  await expect(site.tidemark('log', 'verify', '--views', '--repair')).rejects.toThrow('during recovery');
  const expected = {
    '/v1/streams': 200,
    '/v1/streams/notes': 200,
    '/streams/notes/machines': 200,
    [`/streams/notes/ops?since=${head - 1}`]: 200,
    [`/streams/notes/ops?since=${head}`]: 503,
    '/streams/notes/ops?stale=0': 503,
    '/v1/streams/notes/head': 503,
    '/v1/intake/0': 503,
    '/v1/intake/0/calls': 503,
    '/v1/dead-letters/0': 503,
    '/v1/consumers': 503,
  };
  for (const [route, status] of Object.entries(expected))
    expect([route, await site.statusOf('relay', route)]).toEqual([route, status]);
});

standbyTest('OPS-10: a relay serves no pull from a standby that lacks the newest timeline', async (...servers) => {
  await using site = await StandbySite.create(...servers);
  await site.start(['relay']);
  await push(site, 'before-restore');
  await site.stop();
  await site.pauseStandby();
  site.set({ RELAY_RESTORED: 'once', DATABASE_URL: site.address.url });
  await site.start(['relay']);
  site.address.leadTo(site.standby);
  await until(async () => (await site.statusOf('relay', '/v1/streams')) === 200);
  expect(await site.statusOf('relay', '/streams/notes/ops')).toBe(503);

  await query(site.standby, 'SELECT pg_wal_replay_resume()');
  await until(async () => (await site.statusOf('relay', '/streams/notes/ops')) === 200);
});

standbyTest('OPS-10: no pull skips archived ops, although PgBouncer mixes both servers', async (...servers) => {
  await using site = await StandbySite.create(...servers);
  const rules = site.write('retention.json', { rules: [{ streams: ['notes'], age: '1s' }] });
  site.set({ TIDEMARK_ARCHIVE: `file://${site.path('archive')}` });
  await site.addReplica('relay', { RELAY_RETENTION_FILE: rules, RELAY_RETENTION_SECS: '1' });
  await using pooler = await openPooler(site);
  site.set({ DATABASE_URL: pooler.url });
  await site.start(['relay']);
  await site.pauseStandby();
  for (const id of ['a', 'b', 'c']) await push(site, id);
  await until(async () => (await query(site.primary, 'SELECT FROM stream_ops')).rowCount === 1, 100);
  site.address.leadTo(site.standby);
  await untilPasses(() => pooler.openSessions(8));
  site.address.redirect(site.primary);
  await pooler.openSessions(20);

  const pages: { ops: unknown[]; next: number }[] = [];
  const pull = async () => {
    const response = await site.fetch('relay', '/streams/notes/ops');
    const text = await response.text();
    if (response.status !== 503) pages.push(JSON.parse(text));
  };
  for (let round = 0; round < 30; round++) await Promise.all(Array.from({ length: 16 }, pull));
  site.address.leadTo(site.primary);
  await until(() => pull().then(() => pages.at(-1)?.next === 3));
  expect(pages.filter(({ ops, next }) => ops.length !== next)).toEqual([]);
});

standbyTest('OPS-10: ingest does not take the queue of a paused standby for a loss', async (...servers) => {
  await using site = await StandbySite.create(...servers);
  site.set({ INGEST_DEDUPE: 'embedded' });
  await site.start();
  await site.send(20);
  await site.pauseStandby();
  await site.send(20);
  await site.stop(['ingest']);

  site.address.leadTo(site.standby);
  site.set({ DATABASE_URL: site.address.url });
  const starting = site.start(['ingest']);
  await untilPasses(async () => expect(site.service('ingest').warnings().join()).toContain('during recovery'));
  site.address.redirect(site.primary);
  await starting;
  await site.expectExactTotal();
});

standbyTest('a fold-worker with views in SQLite folds with a read-only role', async (...servers) => {
  await using site = await StandbySite.create(...servers);
  await site.start(['relay', 'ingest']);
  await query(
    site.primary,
    'CREATE ROLE reader LOGIN',
    'GRANT SELECT ON ALL TABLES IN SCHEMA public TO reader',
    'ALTER ROLE reader SET default_transaction_read_only = on',
  );
  site.set({ FOLD_VIEWS: 'sqlite', DATABASE_URL: Object.assign(new URL(site.primary), { username: 'reader' }).href });
  await site.start(['fold-worker']);
  await site.send(20);
  await site.expectExactTotal();
});

// This test is the last, because it promotes the standby.
standbyTest(
  'OPS-8: a fold-worker that starts on a standby waits, and folds after the promotion',
  async (...servers) => {
    await using site = await StandbySite.create(...servers);
    await site.start(['relay', 'ingest']);
    await site.send(20);
    await site.get('relay', '/v1/intake?wait=30');
    await site.pauseStandby();
    await site.stop();

    site.set({ FOLD_VIEWS: 'sqlite', DATABASE_URL: site.standby });
    const starting = site.start(['fold-worker']);
    await until(() => site.service('fold-worker').warnings().join().includes('during recovery'));
    await promote(site.standby);
    await starting;
    await site.untilCounted();
  },
);
