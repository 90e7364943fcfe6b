import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { open } from '../testing/postgres/database.ts';
import { PostgresListener } from './listener.ts';

test.each([
  ['XX000', '(EMAXCONNSESSION) max clients reached in session mode', 'takes no more connections'],
  ['08P01', 'no more connections allowed (max_client_conn)', 'takes no more connections'],
  ['53300', 'sorry, too many clients already', 'takes no more connections'],
  ['XX000', 'Tenant or user not found', 'refused a connection'],
])('OPS-6: a login that is refused with %s "%s" is unavailable, and names the pools', async (state, text, what) => {
  const refusal = Buffer.from(`E\0\0\0\0SFATAL\0C${state}\0M${text}\0\0`);
  refusal.writeUInt32BE(refusal.length - 1, 1);
  await using server = createServer((socket) => socket.on('error', () => {}).once('data', () => socket.end(refusal)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const connection = await open(`postgres://user@127.0.0.1:${(server.address() as AddressInfo).port}/db`);
  const parts = { connection, sleeper: new ManualTime(), random: new SeededRandom(1) };
  const listener = new PostgresListener({ ...parts, channel: 'news', onPayload() {}, onReconnect() {} });
  await expect(listener.start()).rejects.toMatchObject({ code: 'unavailable' });
  const write = connection.write([{ text: 'SELECT 1', values: [] }]).finally(() => connection.close());
  await expect(write).rejects.toMatchObject({ code: 'unavailable', outcome: 'not-done' });
  await expect(write).rejects.toThrow(`${what} (${state}: ${text})`);
  await expect(write).rejects.toThrow('RELAY_PG_POOL_MAX, INGEST_PG_POOL_MAX and FOLD_PG_POOL_MAX');
});
