// node test-dynamodb-local.mjs SPEC...: tests of the gate on Amazon's DynamoDB Local and on a Postgres with an English
// collation, for npm run test:release. It downloads what it needs, and runs itself again in a new network namespace.
//
// The step checks the emulator's version and the database's sort order, and fails a spec that never connects to its
// server.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { installPackage } from '../services/src/debian.ts';
import { DYNAMODB_LOCAL_VERSION, downloadDynamodbLocal, startDynamodbLocal } from '../services/src/dynamodb-local.ts';
import { OwnFolder } from '../services/src/own-folder.ts';
import { createEnglishDatabase, postgresPrograms, startPostgres } from '../services/src/postgres.ts';
import { onPath, run } from '../services/src/programs.ts';
import { TcpProxy } from '../services/src/tcp-proxy.ts';
import { root } from './paths.mjs';
import { say } from './terminal.mjs';

const DEBIAN_PACKAGES = { java: 'default-jre-headless', ip: 'iproute2' };

const { values, positionals: specs } = parseArgs({ options: { jar: { type: 'string' } }, allowPositionals: true });
if (specs.length === 0) throw new Error('no test ran: name the spec files');
const hasPassed = values.jar === undefined ? await runInNamespace() : await runOnServers(values.jar);
process.exitCode = hasPassed ? 0 : 1;

async function runInNamespace() {
  if (process.getuid?.() !== 0) throw new Error('no test ran: run this step as root, for its network namespace');
  for (const [program, name] of Object.entries(DEBIAN_PACKAGES))
    if (!(await onPath(program, process.env))) await installPackage(name, `${program} on PATH`, process.env);
  await postgresPrograms(process.env);
  const folder = await OwnFolder.make(tmpdir(), 'dynamodb-local-program');
  try {
    const jar = await downloadDynamodbLocal(folder.path);
    return await succeeds('unshare', ['--net', process.execPath, import.meta.filename, '--jar', jar, ...specs]);
  } finally {
    await folder.remove();
  }
}

/** @param {string} jar */
async function runOnServers(jar) {
  await run('ip', ['link', 'set', 'lo', 'up']);
  const dynamodb = await startDynamodbLocal(tmpdir(), jar);
  const postgres = await startPostgres(tmpdir(), process.env);
  try {
    const english = await createEnglishDatabase(postgres.endpoint);
    say(`DynamoDB Local ${DYNAMODB_LOCAL_VERSION}`);
    say(`Postgres ${english.version}, with the collation en-US`);
    const endpoints = { DYNAMODB_ENDPOINT: dynamodb.endpoint, DATABASE_URL: english.url };
    const results = [];
    for (const spec of specs) {
      const variable = spec.includes('/postgres/') ? 'DATABASE_URL' : 'DYNAMODB_ENDPOINT';
      results.push(await runSpec(spec, variable, endpoints[variable]));
    }
    return results.every(Boolean);
  } finally {
    await Promise.all([dynamodb.stop(), postgres.stop()]);
  }
}

/**
 * Fails a spec that never connects to the endpoint, because it would also pass on a server that it starts itself.
 * @param {string} spec
 * @param {string} variable
 * @param {string} endpoint
 */
async function runSpec(spec, variable, endpoint) {
  const proxy = await TcpProxy.before(endpoint);
  try {
    const hasPassed = await succeeds('npm', ['test', '--', spec], { [variable]: proxy.url });
    const isValid = hasPassed && proxy.connections > 0;
    say(`${isValid ? 'ok  ' : 'FAIL'} ${spec}; connections to the server in ${variable}: ${proxy.connections}`);
    return isValid;
  } finally {
    proxy.close();
  }
}

/**
 * @param {string} program
 * @param {string[]} args
 * @param {NodeJS.ProcessEnv} settings
 */
async function succeeds(program, args, settings = {}) {
  const child = spawn(program, args, { cwd: root, env: { ...process.env, ...settings }, stdio: 'inherit' });
  const [code] = await once(child, 'exit');
  return code === 0;
}
