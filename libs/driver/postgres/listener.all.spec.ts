import type { Sleeper } from '@tidemark/kernel';
import { ManualTime, SeededRandom, until } from '@tidemark/kernel/testing';
import { pooledTests } from '@tidemark/tools-services/testing';
import pg from 'pg';
import { open } from '../testing/postgres/database.ts';
import { closeAfterTest } from '../testing/postgres/index.ts';
import { PostgresListener } from './listener.ts';

const pooledTest = pooledTests();

/** More than the pooler has opened for the listener and its pool. */
const SESSIONS = 8;

async function listenerOf(url: string, sleeper: Sleeper) {
  const connection = closeAfterTest(await open(url));
  const payloads: string[] = [];
  const onPayload = (payload: string) => void payloads.push(payload);
  const options = { connection, sleeper, random: new SeededRandom(1), channel: 'news', onPayload, onReconnect() {} };
  return { connection, payloads, listener: closeAfterTest(new PostgresListener(options)) };
}

/** The channels to which the sessions of a pooler listen. An open transaction keeps each client on its own session. */
async function channelsBehind(pooler: string): Promise<string[]> {
  const clients = Array.from({ length: SESSIONS }, () => new pg.Client({ connectionString: pooler }));
  const channels: string[] = [];
  for (const client of clients) {
    await client.connect();
    await client.query('BEGIN');
    const { rows } = await client.query<{ name: string }>('SELECT pg_listening_channels() AS name');
    channels.push(...rows.map(({ name }) => name));
  }
  await Promise.all(clients.map((client) => client.end()));
  return channels;
}

pooledTest('behind a pooler, no session is left listening to the channel of the events', async (pooler) => {
  const { listener } = await listenerOf(pooler, { sleep: async () => {} });
  expect(await listener.start()).toBe(false);
  expect(await channelsBehind(pooler)).toEqual([expect.stringMatching(/^tidemark_probe_/)]);
});

pooledTest('a direct listener gets its notifications, but not its probe', async (_pooler, postgres) => {
  const { connection, listener, payloads } = await listenerOf(postgres, new ManualTime());
  expect(await listener.start()).toBe(true);
  await connection.read({ text: `SELECT pg_notify('news', $1)`, values: ['appended'] });
  await until(() => payloads.includes('appended'));
  expect(payloads).toEqual(['appended']);
});
