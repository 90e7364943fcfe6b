import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { pooledTests } from '@tidemark/tools-services/testing';
import type { Client } from 'pg';
import { open } from '../testing/postgres/database.ts';
import { closeAfterTest } from '../testing/postgres/index.ts';
import { PostgresListener } from './listener.ts';

const pooledTest = pooledTests();

/** The server shows the values that its socket has. */
const SETTINGS = `SELECT name, setting FROM pg_settings WHERE name LIKE 'tcp%' AND source <> 'default'`;
const KEEPALIVES = {
  tcp_keepalives_idle: '10',
  tcp_keepalives_interval: '5',
  tcp_keepalives_count: '3',
  tcp_user_timeout: '25000',
};

async function readSettings(url: string): Promise<Record<string, string>> {
  const connection = closeAfterTest(await open(url));
  return Object.fromEntries(await connection.read<[string, string]>({ text: SETTINGS, values: [] }));
}

pooledTest('the server is told to end the session of a silent host after 25 seconds', async (_pooler, postgres) => {
  expect(await readSettings(postgres)).toEqual(KEEPALIVES);
});

pooledTest('a session that listens has the same keepalives', async (_pooler, postgres) => {
  const connection = closeAfterTest(await open(postgres));
  const clients: Client[] = [];
  class RecordedClient extends connection.pool.Client {
    constructor() {
      super();
      clients.push(this);
    }
  }
  Object.assign(connection.pool, { Client: RecordedClient });
  const parts = { connection, sleeper: new ManualTime(), random: new SeededRandom(1) };
  const listener = closeAfterTest(
    new PostgresListener({ ...parts, channel: 'news', onPayload() {}, onReconnect() {} }),
  );
  expect(await listener.start()).toBe(true);
  const { rows } = await clients[0]!.query({ text: SETTINGS, rowMode: 'array' });
  expect(Object.fromEntries(rows)).toEqual(KEEPALIVES);
});

pooledTest('a keepalive that the URL sets is kept', async (_pooler, postgres) => {
  const url = new URL(postgres);
  url.searchParams.set('options', '-c tcp_keepalives_idle=77');
  expect(await readSettings(url.href)).toEqual({ ...KEEPALIVES, tcp_keepalives_idle: '77' });
});

pooledTest('the sessions of a pooler are left alone', async (pooler) => {
  expect(await readSettings(pooler)).toEqual({});
});
