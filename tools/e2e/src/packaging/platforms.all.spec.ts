// What Linux can check of other platforms. The job `platforms` of the workflow runs on the real ones.
import { fork, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { STOP_MESSAGE } from '@tidemark/kernel';
import { newSite, type Site } from '../testing/launcher.ts';
import { root } from '../testing/root.ts';

let site: Site;
beforeEach(async () => {
  site = await newSite();
});
afterEach(() => site.remove());

/** Runs a Node that names another platform. */
function runAs(platform: string, args: readonly string[], env: NodeJS.ProcessEnv) {
  const preload = `data:text/javascript,Object.defineProperty(process, 'platform', { value: '${platform}' })`;
  return spawnSync(process.execPath, ['--import', preload, ...args], { cwd: root, env, encoding: 'utf8' });
}

function callLauncher(platform: string, file: string, call: string, env: NodeJS.ProcessEnv): unknown {
  const script = `import('./tools/launcher/${file}').then((loaded) => console.log(JSON.stringify(loaded.${call})))`;
  return JSON.parse(runAs(platform, ['-e', script], env).stdout);
}

test('a checkout with the defaults of Git for Windows has Unix line ends', () => {
  const files = ['docker/tidemark.mjs', 'docker/kubernetes/chart/files/settings.txt'];
  spawnSync('git', ['-c', 'core.autocrlf=true', 'checkout-index', `--prefix=${site.folder}/`, ...files], { cwd: root });
  for (const file of files) expect(readFileSync(path.join(site.folder, file), 'utf8')).not.toContain('\r');
});

test('on Windows the launcher runs the script of npm with Node, also under another package manager', () => {
  const script = path.join(site.folder, 'node_modules/npm/bin/npm-cli.js');
  mkdirSync(path.dirname(script), { recursive: true });
  writeFileSync(script, '');
  const env = { PATH: site.folder, npm_execpath: import.meta.filename };
  expect(callLauncher('win32', 'install.mjs', `npmCommand(['ci'])`, env)).toEqual([process.execPath, [script, 'ci']]);
});

test.each([
  ['win32', 'the tests need Linux, so run them in WSL 2'],
  ['darwin', 'the tests need Linux, so run them in a container or a virtual machine'],
])('on %s the second step of the gate fails with one reason', (platform, reason) => {
  const { status, stdout } = runAs(platform, ['tools/launcher/test.mjs', '--rest'], { PATH: site.folder });
  expect([status, stdout.split('\n')[0]]).toEqual([1, `FAIL no test ran: ${reason}`]);
});

test('on macOS a quick spec without its server passes, and the file and the summary each give the reason once', () => {
  const args = ['tools/launcher/test.mjs', '--quick', 'jetstream/jetstream.spec'];
  const { status, stdout, stderr } = runAs('darwin', args, { PATH: site.folder, TIDEMARK_CACHE: site.folder });
  expect(stderr.match(/^SKIPPED /gm)).toHaveLength(1);
  expect(stdout).toMatch(/^skipped: (\d+) tests: nats-server is not on PATH.*\ntook .*\n.* 0 failed, \1 skipped\n$/);
  expect(status).toBe(0);
});

test.each([
  ['installs again', 'for another system', { os: ['darwin'] }],
  ['installs again', 'for another processor', { cpu: ['s390x'] }],
  ['installs nothing', 'for this machine', { os: ['linux'], cpu: [process.arch] }],
  ['installs nothing', 'absent', undefined],
])('the launcher %s if an optional package is %s', (result, _, installed) => {
  const inSite = (file: string) => path.join(site.folder, file);
  const lockWith = (entry?: object) => JSON.stringify({ packages: { 'node_modules/native': entry } });
  cpSync(path.join(root, 'tools/launcher'), inSite('tools/launcher'), { recursive: true });
  mkdirSync(inSite('node_modules'));
  writeFileSync(inSite('package-lock.json'), lockWith({ ...installed, optional: true }));
  writeFileSync(inSite('node_modules/.package-lock.json'), lockWith(installed));
  writeFileSync(inSite('npm'), '#!/bin/sh\n', { mode: 0o755 });
  const script = `require(process.argv[1]).installWhatIsMissing()`;
  // The real system counts, whatever `process.platform` says.
  const args = ['-e', script, inSite('tools/launcher/install.mjs')];
  const { status, stderr } = runAs('darwin', args, { PATH: site.folder });
  expect([status, stderr.includes('npm ci')]).toEqual([0, result === 'installs again']);
});

test('two commands that install the same package on demand at once both get it whole', () => {
  const inSite = (file: string) => path.join(site.folder, file);
  cpSync(path.join(root, 'tools/launcher'), inSite('tools/launcher'), { recursive: true });
  writeFileSync(inSite('package.json'), JSON.stringify({ onDemand: { rare: '1.0.0' } }));
  spawnSync('mkfifo', [inSite('meeting')]);
  // It waits for the other call. Like npm, it fails if that one writes to the same folder.
  const npm = `#!/bin/sh
    if mkdir first; then echo > meeting; else cat meeting; fi
    mkdir "$3/node_modules" && touch "$3/node_modules/rare"`;
  writeFileSync(inSite('npm'), npm, { mode: 0o755 });
  const script = `const { onDemandFolder } = require(process.argv[1]);
    const folders = [onDemandFolder(['rare']), onDemandFolder(['rare'])];
    Promise.all(folders).then((both) => both.forEach((folder) => console.log(folder)))`;
  const args = ['-e', script, inSite('tools/launcher/install.mjs')];
  const { status, stdout, stderr } = runAs('linux', args, { PATH: `${site.folder}:${process.env['PATH']}` });
  expect([status, stderr]).toEqual([0, '']);
  const [first, second] = stdout.trim().split('\n').slice(-2) as [string, string];
  expect(second).toBe(first);
  expect(readdirSync(path.join(first, 'node_modules'))).toEqual(['rare']);
  expect(readdirSync(path.dirname(first))).toEqual([path.basename(first)]);
});

test('tests and benchmarks get neither the AWS credentials nor the settings of the shell', () => {
  const shell = { AWS_PROFILE: 'live', AWS_ACCESS_KEY_ID: 'key', TIDEMARK_ARCHIVE: 's3://live', TIDEMARK_SEED: '7' };
  expect(callLauncher('linux', 'isolated.mjs', `isolated(${JSON.stringify(shell)})`, {})).toEqual({
    TIDEMARK_SEED: '7',
    AWS_EC2_METADATA_DISABLED: 'true',
  });
});

test('a service does not get the variables of tests either, because it would refuse them', () => {
  const call = `isolated({ TIDEMARK_CACHE: '/cache', LANG: 'C' }, { forService: true })`;
  expect(callLauncher('linux', 'isolated.mjs', call, {})).toEqual({ LANG: 'C', AWS_EC2_METADATA_DISABLED: 'true' });
});

test('Jest without the launcher also drops the variables that lead to the data of a user', () => {
  const names = ['DATABASE_URL', 'DATABASE_URL_FILE', 'PGHOST', 'NATS_URL', 'TIDEMARK_CONTEXT', 'DYNAMODB_ENDPOINT'];
  const script = `require('./tools/launcher/jest-environment.cjs'); JSON.stringify(process.env)`;
  const { stdout } = runAs('linux', ['-p', script], Object.fromEntries(names.map((name) => [name, 'mine'])));
  expect(JSON.parse(stdout)).toEqual({ DYNAMODB_ENDPOINT: 'mine', AWS_EC2_METADATA_DISABLED: 'true' });
});

test('a service drains without a signal, even if its parent asks while it still loads', async () => {
  const env = { CONSOLE_ADDR: '127.0.0.1:0' };
  const child = fork(path.join(root, 'apps/console/src/main.ts'), { env, execArgv: [], silent: true });
  child.send(STOP_MESSAGE);
  expect(await once(child, 'exit')).toEqual([0, null]);
});
