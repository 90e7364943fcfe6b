// For npm run test:release: npm test in a fresh clone on an awkwardly configured machine. Like a reader of the README,
// it first adds a table and leaves npm start running.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { OwnFolder } from '../services/src/own-folder.ts';
import { isolated } from './isolated.mjs';
import { root } from './paths.mjs';
import { Problem, complain, say } from './terminal.mjs';

process.umask(0o077);
const folder = await OwnFolder.make(os.tmpdir(), 'anywhere');
const [clone, closed, temporary] = ['my códe', 'closed', 'tmp'].map((name) => path.join(folder.path, name));
const env = {
  ...process.env,
  PATH: `${closed}${path.delimiter}${process.env.PATH}`,
  TMPDIR: temporary,
  // Turkish has a decimal comma and its own case rules. The zone has an offset of 45 minutes, and daylight saving time.
  LANG: 'tr_TR.UTF-8',
  LC_ALL: 'tr_TR.UTF-8',
  TZ: 'Pacific/Chatham',
  // A new user has no sample data.
  TIDEMARK_REQUIRE_DATA: '',
};
const userEnv = isolated(env, { forService: true });

async function run(command, options = {}) {
  say(`$ ${command.join(' ')}`);
  const child = spawn(command[0], command.slice(1), { cwd: clone, env: userEnv, stdio: 'inherit', ...options });
  const [code, signal] = await once(child, 'exit');
  if (code !== 0) throw new Problem(`${command.join(' ')} ended with ${signal ?? `code ${code}`}`);
}

/** Runs `work` beside npm start on its default ports. Starts its script directly, because npm forwards no signal. */
async function besideServices(work) {
  const options = { cwd: clone, env: userEnv, stdio: ['ignore', 'pipe', 'inherit'] };
  const child = spawn(process.execPath, ['tools/launcher/script.mjs', 'start', '--json'], options);
  folder.guard(child.pid, 'SIGTERM');
  const ended = once(child, 'exit').finally(() => folder.release());
  const assertRunning = (when) => {
    if (child.exitCode !== null || child.signalCode !== null) throw new Problem(`npm start ended ${when} the tests`);
  };
  try {
    await Promise.race([once(child.stdout, 'data'), ended]);
    assertRunning('before');
    await work();
    assertRunning('during');
  } finally {
    child.kill('SIGTERM');
    await ended;
  }
}

try {
  mkdirSync(closed, { mode: 0o400 });
  mkdirSync(temporary);
  await run(['git', 'clone', '--quiet', root, clone], { cwd: root });
  await run(['npx', 'tidemark', 'table', 'add', 'sales']);
  await run(['npx', 'tidemark', 'table', 'total', 'sales', 'revenue', '--sum', 'amount']);
  await besideServices(() => run(['npm', 'test'], { env: { ...env, TIDEMARK_CONTEXT: 'left-in-the-shell' } }));
} catch (error) {
  if (!(error instanceof Problem)) throw error;
  complain(error.message);
  process.exitCode = 1;
} finally {
  await folder.remove();
}
