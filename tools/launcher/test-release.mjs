// npm run test:release: what takes too long for the gate, or depends on more than the change.
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { stopSignal } from './hands.mjs';
import { underNode24 } from './node24.mjs';
import { root } from './paths.mjs';
import { Problem, duration, say } from './terminal.mjs';

/** Which `*.release.spec.ts` belong to which part. All others belong to `variations`, so that none is forgotten. */
const SPECS = {
  clusters: 'cluster\\.release',
  takeover: '/e2e/src/takeover/',
  alerts: '/e2e/src/monitoring/',
  installs: '/e2e/src/packaging/',
  moto: '/moto\\.release',
  nats: '/lost-nats\\.',
};

const npm = (script, ...args) => ['npm', 'run', script, '--', ...args];
const specs = (...args) => [npm('test', '--release', ...args)];

/** Each part: what it checks, and its commands for the given options. */
const PARTS = {
  installs: ['the package and the client from a packed file or git; generated clients', () => specs(SPECS.installs)],
  anywhere: [
    'npm test in a private clone of HEAD, beside npm start; needs the ports 8787 to 8790',
    () => [[process.execPath, 'tools/launcher/test-anywhere.mjs']],
  ],
  clusters: ['three NATS servers that are killed in turn', () => specs(SPECS.clusters)],
  takeover: ['two replicas of each service, with every link to a store cut in turn', () => specs(SPECS.takeover)],
  nats: ['the services, with lost and older disks, on the oldest and the newest NATS', nats],
  postgres: ['the conformance cases on the oldest and the newest Postgres', postgres],
  moto: ['the whole product on a second DynamoDB, with the stack and policies of docker/aws', () => specs(SPECS.moto)],
  alerts: ['every alert and its runbook on a live Prometheus', () => specs(SPECS.alerts)],
  variations: [
    'further variations of cases that the gate has',
    () => specs(`--testPathIgnorePatterns=${Object.values(SPECS).join('|')}`),
  ],
  coverage: ['the tests of the gate with line coverage and its floors', () => [npm('test:all', '--coverage')]],
  compose: ['the images under load and kills; needs a Docker engine', compose],
  kubernetes: [
    'the chart under load and faults; needs a cluster, and takes longest',
    (options) => [kubernetes(options)],
  ],
};

const OPTIONS = { 'load-image': { type: 'string' }, 'own-cluster': { type: 'boolean' }, help: { type: 'boolean' } };

const USAGE = `npm run test:release [-- PART... options]     the release check; without a part, all of them

${Object.entries(PARTS)
  .map(([name, [what]]) => `  ${name.padEnd(12)}${what}`)
  .join('\n')}

  --load-image COMMAND  gives the cluster that KUBECONFIG names an image, as in npm run test:kubernetes
  --own-cluster         makes a cluster with .ci/kubernetes instead, and removes it

  npm run test:release -- clusters
  npm run test:release -- compose kubernetes --load-image 'kind load docker-image'

A part that lacks a server, an engine or a cluster fails: it has checked nothing.`;

/** The adapter, and the services from ingest to documents and totals. */
const ON_EVERY_NATS = ['/broker/jetstream/', '/queue/(nats|lost-queue)', '/whole-way\\.'];

async function nats() {
  const { STABLE, TESTING } = await import('../services/src/debian.ts');
  return [STABLE, TESTING].flatMap((suite) =>
    [ON_EVERY_NATS, ['--release', SPECS.nats]].map((args) => [
      process.execPath,
      'tools/launcher/test-nats.mjs',
      suite,
      ...args,
    ]),
  );
}

/** The conformance cases of all ports, and the tests of SQL that differs between versions. */
const ON_EVERY_POSTGRES = [
  '/postgres/(conformance|copies|connection|plans)\\.',
  '/lifetime-stores\\.all',
  '/views/scan\\.',
];

async function postgres() {
  const { POSTGRES_VERSIONS } = await import('../services/src/postgres-versions.ts');
  return POSTGRES_VERSIONS.map((version) => [
    process.execPath,
    'tools/launcher/test-postgres.mjs',
    version,
    ...ON_EVERY_POSTGRES,
  ]);
}

async function compose() {
  // Imported here, because an older Node starts this file.
  const { LAST_RELEASE } = await import('../services/src/releases.ts');
  return [['--guide'], ['--example'], [], ['--postgres'], ['--postgres', '--release', LAST_RELEASE]].map((args) =>
    npm('test:compose', ...args),
  );
}

function kubernetes(options) {
  if (options['own-cluster']) return ['.ci/kubernetes', '--updates', '2'];
  return npm('test:kubernetes', '--updates', '2', ...clusterFlags(options));
}

function clusterFlags({ 'load-image': loadImage, 'own-cluster': isOwn }) {
  if (isOwn) return ['--own-cluster'];
  return loadImage === undefined ? [] : ['--load-image', loadImage];
}

function readArguments(args) {
  try {
    const { values, positionals } = parseArgs({ args, options: OPTIONS, allowPositionals: true });
    const unknown = positionals.find((name) => !Object.hasOwn(PARTS, name));
    if (unknown !== undefined)
      throw new Error(`unknown part ${unknown}; choose among ${Object.keys(PARTS).join(', ')}`);
    return { options: values, names: positionals.length > 0 ? positionals : Object.keys(PARTS) };
  } catch (error) {
    throw new Problem(error.message.replaceAll('\n', ' '));
  }
}

/** The command that runs only this part. */
function commandFor(name, options) {
  const quoted = (word) => (/^[\w./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  const flags = name === 'kubernetes' ? clusterFlags(options) : [];
  return npm('test:release', name, ...flags.map(quoted)).join(' ');
}

/** Whether the command succeeds. CI is set, so that a missing server is a failure and not a skip. */
function succeeds([program, ...args], stop) {
  // A group of its own, because npm does not pass a signal on to the script that it runs.
  const env = { ...process.env, CI: 'true' };
  const child = spawn(program, args, { cwd: root, env, stdio: ['ignore', 'inherit', 'inherit'], detached: true });
  const interrupt = () => process.kill(-child.pid, 'SIGINT');
  stop.addEventListener('abort', interrupt);
  return new Promise((resolve, reject) => {
    child.once('error', (error) => reject(new Problem(`cannot start ${program}: ${error.message}`)));
    child.once('exit', (code) => resolve(code === 0));
  }).finally(() => stop.removeEventListener('abort', interrupt));
}

async function runPart(name, options, stop) {
  const startedMs = Date.now();
  const [what, commands] = PARTS[name];
  say(`\n== ${name}: ${what}`);
  let passed = true;
  for (const command of await commands(options)) {
    if (stop.aborted || !(await succeeds(command, stop))) passed = false;
  }
  const took = duration(Date.now() - startedMs);
  return { passed, line: `${passed ? 'ok  ' : 'FAIL'} ${name} (${took}); to repeat it: ${commandFor(name, options)}` };
}

await underNode24(fileURLToPath(import.meta.url), async (args) => {
  const { options, names } = readArguments(args);
  if (options.help) {
    say(USAGE);
    return 0;
  }
  const stop = stopSignal();
  const results = [];
  for (const name of names) {
    if (!stop.aborted) results.push(await runPart(name, options, stop));
  }
  say(['', ...results.map(({ line }) => line)].join('\n'));
  if (stop.aborted) return 130;
  return results.every(({ passed }) => passed) ? 0 : 1;
});
