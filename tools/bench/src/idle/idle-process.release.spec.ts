import path from 'node:path';
import { run } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import pg from 'pg';

const START_RELAY = `
  const { IdleProcess } = await import(process.argv[1]);
  await (await IdleProcess.relay({})).stop();`;

serverTests('postgres')('a benchmark without the launcher leaves the database of the shell alone', async (users) => {
  const env = { ...process.env, TIDEMARK_STORE: 'postgres', DATABASE_URL: users.endpoint };
  const file = path.join(import.meta.dirname, 'idle-process.ts');
  await run(process.execPath, ['--input-type=module', '--eval', START_RELAY, file], { env });
  const pool = new pg.Pool({ connectionString: users.endpoint });
  const { rows } = await pool.query('SELECT relname FROM pg_stat_user_tables').finally(() => pool.end());
  expect(rows).toEqual([]);
});
