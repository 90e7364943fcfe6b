// node test-english-postgres.mjs SPEC...: tests of the gate on a Postgres with an English collation, for
// npm run test:release.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { createEnglishDatabase, startPostgres } from '../services/src/postgres.ts';
import { TcpProxy } from '../services/src/tcp-proxy.ts';
import { root } from './paths.mjs';
import { say } from './terminal.mjs';

const specs = process.argv.slice(2);
if (specs.length === 0) throw new Error('no test ran: name the spec files');

const postgres = await startPostgres(tmpdir(), process.env);
try {
  const english = await createEnglishDatabase(postgres.endpoint);
  say(`Postgres ${english.version}, with the collation en-US`);
  const results = [];
  for (const spec of specs) results.push(await runSpec(spec, english.url));
  process.exitCode = results.every(Boolean) ? 0 : 1;
} finally {
  await postgres.stop();
}

/**
 * Fails a spec that never connects to the database, because it would also pass on a server that it starts itself.
 * @param {string} spec
 * @param {string} url
 */
async function runSpec(spec, url) {
  const proxy = await TcpProxy.before(url);
  try {
    const env = { ...process.env, DATABASE_URL: proxy.url };
    const [code] = await once(spawn('npm', ['test', '--', spec], { cwd: root, env, stdio: 'inherit' }), 'exit');
    const isValid = code === 0 && proxy.connections > 0;
    say(`${isValid ? 'ok  ' : 'FAIL'} ${spec}; connections to the database: ${proxy.connections}`);
    return isValid;
  } finally {
    proxy.close();
  }
}
