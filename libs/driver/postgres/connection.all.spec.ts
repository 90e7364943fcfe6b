import { until } from '@tidemark/kernel/testing';
import pg from 'pg';
import { serverTests } from '@tidemark/tools-services/testing';
import { parseAddress } from './address.ts';
import { PostgresConnection } from './connection.ts';
import { changeOnce } from './migrate.ts';
import { PostgresPool } from './pool.ts';
import { open, USE } from '../testing/postgres/database.ts';
import { Proxy, requireStandby } from '../testing/postgres/index.ts';

const postgresTest = serverTests('postgres');

const UNAVAILABLE = { code: 'unavailable', outcome: 'not-done' };

/** What a driver's client makes of one statement. */
type Answer = 'ok' | readonly [code: string, severity: string] | 'lost';

/** Runs a write on a client that gives these answers to BEGIN, lock, STORE and COMMIT. */
async function write(answers: readonly Answer[]): Promise<{ code: string; outcome: string; destroyed: boolean }> {
  const left = [...answers];
  let destroyed = false;
  const client = {
    connection: { stream: { cork() {}, uncork() {} } },
    listeners: () => [],
    on() {},
    query: () => answer(left.shift() as Answer),
    release: (destroy = false) => void (destroyed = destroy),
  };
  const pool = { where: 'Postgres', join() {}, acquire: () => Promise.resolve(client) } as unknown as PostgresPool;
  const connection = new PostgresConnection(pool, { ...USE, needsUtf8: false }, 1);
  const statement = { text: '', values: [] };
  const fault = await connection.write([statement, statement]).catch((thrown) => thrown);
  return { code: fault.code, outcome: fault.outcome, destroyed };
}

async function answer(given: Answer): Promise<{ rows: never[] }> {
  if (given === 'ok') return { rows: [] };
  if (given === 'lost') throw new Error('Connection terminated unexpectedly');
  const [code, severity] = given;
  throw Object.assign(new Error('raw'), { code, severity });
}

const ABORTED = ['25P02', 'ERROR'] as const;
const READ_ONLY = ['25006', 'ERROR'] as const;
const CANCELLED = ['57014', 'ERROR'] as const;
const ENDED = ['57P01', 'FATAL'] as const;

describe('a write of which a part fails', () => {
  test.each<[what: string, answers: Answer[], code: string, outcome: string, destroyed: boolean]>([
    ['the STORE is refused', ['ok', 'ok', ['53100', 'ERROR'], 'ok'], 'disk_full', 'not-done', false],
    ['the STORE is refused by a read-only server', ['ok', 'ok', READ_ONLY, 'ok'], 'unavailable', 'not-done', true],
    ['the STORE is refused, the COMMIT cancelled', ['ok', 'ok', CANCELLED, CANCELLED], 'unavailable', 'not-done', true],
    ['the session ends in the STORE', ['ok', 'ok', ENDED, 'lost'], 'unavailable', 'not-done', true],
    ['the COMMIT is cancelled', ['ok', 'ok', 'ok', CANCELLED], 'unknown_outcome', 'unknown', true],
    ['the disk fails in the COMMIT', ['ok', 'ok', 'ok', ['58030', 'PANIC']], 'unknown_outcome', 'unknown', true],
    ['the disk is full in the COMMIT', ['ok', 'ok', 'ok', ['53100', 'PANIC']], 'unknown_outcome', 'unknown', true],
    ['the COMMIT is not answered', ['ok', 'ok', 'ok', 'lost'], 'unknown_outcome', 'unknown', true],
    ['the BEGIN alone is cancelled', [CANCELLED, 'ok', 'ok', 'ok'], 'unknown_outcome', 'unknown', false],
    ['the BEGIN is cancelled, the STORE lost', [CANCELLED, 'lost', 'lost', 'lost'], 'unknown_outcome', 'unknown', true],
    ['the BEGIN fails once begun', [CANCELLED, ABORTED, ABORTED, 'ok'], 'unavailable', 'not-done', false],
    ['the session ends before the BEGIN', [ENDED, 'lost', 'lost', 'lost'], 'unavailable', 'not-done', true],
  ])('OPS-6: %s', async (_, answers, code, outcome, destroyed) => {
    expect(await write(answers)).toEqual({ code, outcome, destroyed });
  });
});

const PID = { text: 'SELECT pg_backend_pid()', values: [] };
const BOUNDS = { text: `SELECT current_setting('statement_timeout'), current_setting('lock_timeout')`, values: [] };

describe('a connection', () => {
  postgresTest(
    'OPS-6: a session that ends as it begins fails its own query, and nothing else',
    async ({ endpoint }) => {
      const proxy = await Proxy.before(plain(endpoint));
      const connection = await open(proxy.url, { poolMax: 2 });
      const fields = 'SFATAL\0VFATAL\0C57P01\0Mterminating connection due to unexpected postmaster exit\0\0';
      const length = Buffer.alloc(4);
      length.writeUInt32BE(fields.length + 4);
      proxy.lastWords = Buffer.concat([Buffer.from('E'), length, Buffer.from(fields)]);
      for (const settled of await Promise.allSettled([connection.read(PID), connection.read(PID)]))
        if (settled.status === 'rejected') expect(settled.reason).toMatchObject(UNAVAILABLE);
      proxy.lastWords = null;
      await until(async () => (await connection.read(PID).catch(() => [])).length === 1);
      await connection.close();
      await proxy.close();
    },
  );

  postgresTest('SEC-1: a server with another search_path than the URL’s is refused', async ({ endpoint }) => {
    const look = async (searchPath: string) => {
      const pool = new PostgresPool({ ...parseAddress(plain(endpoint)), searchPath }, false, 1, 10_000, () => {});
      const connection = new PostgresConnection(pool, USE, 1000);
      await connection.read(PID).finally(() => connection.close());
    };
    // The same schemas, spelled differently than by the server.
    await look('$user,PUBLIC');
    await expect(look('prod')).rejects.toMatchObject({
      code: 'misconfigured',
      message: expect.stringMatching(
        /^Postgres .* has the search_path "\$user", public, not prod as its URL specifies/,
      ),
    });
  });

  postgresTest(
    'OPS-1: sessions that began read-only are used but not kept, and ping resolves when writes work',
    async ({ endpoint }) => {
      const admin = new pg.Client({ connectionString: plain(endpoint) });
      await admin.connect();
      await admin.query(`
        CREATE TABLE ping_spec (n integer); CREATE ROLE ping_spec SUPERUSER LOGIN;
        ALTER ROLE ping_spec SET default_transaction_read_only = on`);
      const url = new URL(plain(endpoint));
      url.username = 'ping_spec';
      const connection = await open(url.href, { poolMax: 8 });
      const count = { text: 'SELECT count(*)::integer FROM ping_spec', values: [] };
      await Promise.all(Array.from({ length: 8 }, () => connection.read(count)));
      await expect(connection.ping('ping_spec', 'n')).rejects.toMatchObject(UNAVAILABLE);
      await admin.query('ALTER ROLE ping_spec RESET default_transaction_read_only');
      await connection.write([{ text: 'INSERT INTO ping_spec VALUES (1)', values: [] }]);
      await connection.ping('ping_spec', 'n');
      expect(await connection.read(count)).toEqual([[1]]);
      await connection.close();
      await admin.query('DROP TABLE ping_spec; DROP ROLE ping_spec');
      await admin.end();
    },
  );

  postgresTest(
    'OPS-1: a synchronous standby that is away makes ping fail, and what is given up leaves no session behind',
    async ({ endpoint }) => {
      const admin = new pg.Client({ connectionString: plain(endpoint) });
      await admin.connect();
      await admin.query('CREATE TABLE standby_spec (n integer)');
      const connection = await open(plain(endpoint), { poolMax: 4 });
      await connection.ping('standby_spec', 'n');
      await requireStandby(plain(endpoint), 'away');
      const insert = { text: 'INSERT INTO standby_spec VALUES (1)', values: [] };
      // Far longer than the inserts take: they must be committed, and wait for the standby, when they are given up.
      const write = () => connection.write([insert], { sync: 'after', answerMsMax: 5000 });
      const pinged = expect(connection.ping('standby_spec', 'n')).rejects.toMatchObject(UNAVAILABLE);
      const given = await Promise.allSettled([write(), write(), write()]);
      await pinged;
      for (const one of given) expect(one).toMatchObject({ status: 'rejected', reason: { outcome: 'unknown' } });
      const waiting = `SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'`;
      await until(async () => (await admin.query(waiting)).rowCount === 0);
      const synced = connection.write([insert], { answerMsMax: 500 });
      await expect(synced).rejects.toMatchObject({ outcome: 'unknown' });
      // Nobody may see it before the standby has it.
      const { rows } = await admin.query('SELECT count(*)::integer FROM standby_spec');
      expect(rows).toEqual([{ count: 3 }]);
      await requireStandby(plain(endpoint), '');
      await connection.ping('standby_spec', 'n');
      await connection.close();
      await admin.query('DROP TABLE standby_spec');
      await admin.end();
    },
  );

  postgresTest('a writer that stops halfway through sending loses its locks after a while', async ({ endpoint }) => {
    const proxy = await Proxy.before(plain(endpoint));
    const stopped = await open(proxy.url);
    const other = await open(plain(endpoint), { lockTimeoutMs: 20_000 });
    proxy.heldFrom = 'from here on';
    const lock = { text: 'SELECT pg_advisory_xact_lock(462046)', values: [] };
    const locked = proxy.hears('pg_advisory_xact_lock');
    const lost = expect(stopped.write([lock, { text: `SELECT 'from here on'`, values: [] }])).rejects.toMatchObject({
      code: expect.stringMatching(/unavailable|unknown_outcome/),
    });
    await proxy.holds();
    await locked;
    await other.write([lock]);
    proxy.drop();
    await lost;
    await Promise.all([stopped.close(), other.close(), proxy.close()]);
  });

  postgresTest('OPS-4: a read whose caller has given up is ended by the server', async ({ endpoint }) => {
    const connection = await open(plain(endpoint));
    const asleep = { text: 'SELECT pg_sleep(3600)', values: [] };
    await expect(connection.read(asleep, 200)).rejects.toMatchObject(UNAVAILABLE);
    expect(await connection.read(BOUNDS)).toEqual([['20s', '1s']]);
    const outside = new pg.Client({ connectionString: plain(endpoint) });
    await outside.connect();
    expect((await outside.query({ ...BOUNDS, rowMode: 'array' })).rows).toEqual([['0', '0']]);
    await outside.end();
    await connection.close();
  });

  postgresTest('OPS-4: a pooler gets one transaction at a time, which waits for the disk', async ({ endpoint }) => {
    const proxy = await Proxy.before(plain(endpoint));
    proxy.isHastyPooler = true;
    const connection = await open(proxy.url);
    const flushed = proxy.hears('pg_logical_emit_message');
    const sync = { text: `SELECT current_setting('synchronous_commit')`, values: [] };
    expect(await connection.write([sync], { sync: 'after' })).toEqual([[['on']]]);
    await flushed;
    await connection.write([{ text: 'CREATE TABLE pooled_spec (n integer)', values: [] }]);
    await connection.ping('pooled_spec', 'n');
    await connection.write([{ text: 'DROP TABLE pooled_spec', values: [] }]);
    await connection.close();
    await proxy.close();
  });

  postgresTest('OPS-4: the timeouts of a role end no migration, read or write', async ({ endpoint }) => {
    const admin = await open(plain(endpoint));
    const timeouts = `SELECT name, setting FROM pg_settings WHERE name ~ '(statement|lock|transaction.*)_timeout' AND name !~ 'dead' ORDER BY 1`;
    const names = (await admin.read<[string]>({ text: timeouts, values: [] })).map(([name]) => name);
    await admin.close();
    const url = new URL(plain(endpoint));
    url.searchParams.set('options', names.map((name) => `-c ${name}=77777`).join(' '));
    const connection = await open(url.href);
    const seen = [await connection.read({ text: timeouts, values: [] })];
    seen.push(...(await connection.write([{ text: timeouts, values: [] }])));
    const look = async (client: pg.PoolClient) =>
      seen.push((await client.query({ text: timeouts, rowMode: 'array' })).rows);
    await changeOnce(connection, 99, async () => false, look);
    expect(names.length).toBeGreaterThanOrEqual(3);
    expect(seen.map((rows) => rows.length)).toEqual([names.length, names.length, names.length]);
    expect(seen.flat(2)).not.toContain('77777');
    expect(seen[2]).toContainEqual(['statement_timeout', '0']);
    await connection.close();
  });

  postgresTest('FLD-9: reads of one snapshot see nothing of what is written meanwhile', async ({ endpoint }) => {
    const [reader, writer] = [await open(plain(endpoint)), await open(plain(endpoint))];
    await writer.write([{ text: 'CREATE TABLE IF NOT EXISTS snapshot_spec (n integer)', values: [] }]);
    const count = { text: 'SELECT count(*)::integer FROM snapshot_spec', values: [] };
    const counts = await reader.snapshot(async (ask) => {
      const before = await ask<[number]>(count);
      await writer.write([{ text: 'INSERT INTO snapshot_spec VALUES (1)', values: [] }]);
      return [before, await ask<[number]>(count)];
    });
    expect(counts).toEqual([[[0]], [[0]]]);
    expect(await reader.read(count)).toEqual([[1]]);
    const refused = reader.snapshot((ask) => ask({ text: 'SELECT 1 / 0', values: [] }));
    await expect(refused).rejects.toMatchObject({ code: 'internal' });
    expect(await reader.read(count)).toEqual([[1]]);
    await writer.write([{ text: 'DROP TABLE snapshot_spec', values: [] }]);
    await Promise.all([reader.close(), writer.close()]);
    expect(() => reader.assertOpen()).toThrow(`${reader.where} is closed`);
  });

  postgresTest(
    'OPS-4: adapters of one process share a pool, which ends with the last of them',
    async ({ endpoint }) => {
      const one = await open(plain(endpoint));
      const other = await open(plain(endpoint), { pool: one.pool });
      const [[pid] = []] = await one.read(PID);
      expect(await other.read(PID)).toEqual([[pid]]);
      await Promise.all([one.close(), one.close()]);
      expect(() => one.assertOpen()).toThrow('is closed');
      expect(await other.read(PID)).toEqual([[pid]]);
      await other.close();
      await expect(other.pool.acquire()).rejects.toThrow();
    },
  );

  postgresTest(
    'OPS-4: while a backend is stopped a read gives up on it, and the next one has another',
    async (postgres) => {
      const connection = await open(plain(postgres.endpoint));
      const [[pid] = [0]] = await connection.read<[number]>(PID);
      process.kill(pid, 'SIGSTOP');
      await expect(connection.read(PID, 100)).rejects.toMatchObject(UNAVAILABLE);
      expect(await connection.read<[number]>(PID)).not.toEqual([[pid]]);
      process.kill(pid, 'SIGCONT');
      await connection.close();
    },
  );
});

function plain(endpoint: string): string {
  const url = new URL(endpoint);
  url.searchParams.set('sslmode', 'disable');
  return url.href;
}
