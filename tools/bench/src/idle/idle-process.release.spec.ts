import path from 'node:path';
import { run } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import pg from 'pg';

const START_RELAY = `
  const { IdleProcess } = await import(process.argv[1]);
  const relay = await IdleProcess.relay({});
  console.log('ready at', relay.url);
  await relay.stop();`;

function startRelay(shell: NodeJS.ProcessEnv) {
  const file = path.join(import.meta.dirname, 'idle-process.ts');
  const env = { ...process.env, ...shell };
  return run(process.execPath, ['--input-type=module', '--eval', START_RELAY, file], { env });
}

serverTests('postgres')('a benchmark without the launcher leaves the database of the shell alone', async (users) => {
  await startRelay({ TIDEMARK_STORE: 'postgres', DATABASE_URL: users.endpoint });
  const pool = new pg.Pool({ connectionString: users.endpoint });
  const { rows } = await pool.query('SELECT relname FROM pg_stat_user_tables').finally(() => pool.end());
  expect(rows).toEqual([]);
});

test('a benchmark starts its relay although the shell has variables of the tests', async () => {
  expect(await startRelay({ TIDEMARK_COMPOSE_TEST: '1', TIDEMARK_SEED: '7' })).toContain('ready at http://127.0.0.1:');
}, 60_000);
