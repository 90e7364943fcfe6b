import { execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { releaseCommand, type Terminal, testCommand } from './commands.ts';

let folder: string;
let terminal: Terminal;
let output: string;

const sh = (script: string) => execFileSync('sh', ['-ec', script], { cwd: terminal.root, encoding: 'utf8' });
/** The steps of these tests call only npm, so this script stands for all of them. */
const npmDoes = (script: string) => writeFileSync(`${folder}/npm`, `#!/bin/sh\n${script}`, { mode: 0o755 });
const release = (...names: string[]) =>
  releaseCommand(
    names.map((name) => `--only=${name}`),
    terminal,
  );

beforeEach(() => {
  folder = mkdtempSync(path.join(tmpdir(), 'tidemark-release-'));
  output = '';
  terminal = {
    root: `${folder}/checkout`,
    env: { PATH: `${folder}:${process.env.PATH}`, DYNAMODB_ENDPOINT: 'mine' },
    stop: new AbortController().signal,
    say: (line) => (output += `${line}\n`),
    checkMachine: async () => new Map([['docker', 'start it']]),
  };
  mkdirSync(terminal.root);
  sh(`git init -q; echo '{"version":"1.2.0"}' >package.json; echo dist >.gitignore; git add .`);
  sh('git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -m first');
});
afterEach(() => rmSync(folder, { recursive: true }));

test('a release runs on after a failure, and ends with the result, the minutes and the seed of each step', async () => {
  npmDoes('test "$2" != test:mutants');
  expect(await release('mutants', 'compose/dynamodb', 'new-seeds/simulator')).toBe(1);
  expect(output).toContain('steps that need docker will not run: start it');
  expect(output.split('\n').slice(-7, -1)).toEqual([
    `version 1.2.0, commit ${sh('git rev-parse HEAD').trim()}`,
    expect.stringMatching(/^FAIL +mutants +\d\.\d min +see dist\/release-logs\/mutants\.log$/),
    expect.stringMatching(/^not run +compose\/dynamodb +0\.0 min$/),
    expect.stringMatching(/^ok +new-seeds\/simulator +\d\.\d min +--seed=\d+$/),
    expect.stringMatching(/^total +\d\.\d min$/),
    'to repeat what has not passed: npm run release -- --only mutants --only compose/dynamodb',
  ]);
});

test.each([
  'SKIPPED a full disk: no right to mount a small disk',
  'skipped: 2 tests whose sample data is missing',
  '0 passed, 0 failed, 7 skipped',
])('a step that reports skipped tests has not passed (%#)', async (line) => {
  npmDoes(`echo '${line}'`);
  expect(await release('mutants')).toBe(1);
  expect(output).toMatch(/^partial +mutants/m);
});

test('a release sets CI, and ignores the servers of the shell', async () => {
  npmDoes('test -n "$CI" && test -z "$DYNAMODB_ENDPOINT"');
  expect(await release('mutants')).toBe(0);
});

test('a new version is written, but not committed, and no step runs', async () => {
  npmDoes('echo "$@" >>../ran');
  expect(await releaseCommand(['1.3.0', '--only=mutants'], terminal)).toBe(2);
  expect(readFileSync(`${folder}/ran`, 'utf8')).toBe('version 1.3.0 --no-git-tag-version\n');
});

test('files that change before or during a release fail it', async () => {
  npmDoes('touch edited');
  await expect(release('mutants')).rejects.toThrow('files changed while the steps ran');
  await expect(release('mutants')).rejects.toThrow('no step ran: edited has changed');
});

test('a process that a step leaves behind does not hold up the run', async () => {
  npmDoes('setsid sh -c "while test -e ../npm; do sleep 0.1; done" &');
  expect(await release('mutants')).toBe(0);
});

test('test:long does not set CI, and the command to repeat a step keeps the cluster', async () => {
  npmDoes('test -z "$CI"');
  expect(await testCommand('test:long', ['mutants'], terminal)).toBe(0);
  expect(await testCommand('test:release', ['kubernetes/guide', '--load-image', 'kind load'], terminal)).toBe(1);
  expect(output.split('\n').slice(-3, -1)).toEqual([
    "to repeat the failed steps: npm run test:release -- kubernetes/guide --load-image 'kind load'",
    '0 passed, 1 failed, 0 skipped',
  ]);
});

test.each(['SIGINT', 'SIGKILL'] as const)('%s ends the running step', async (signal) => {
  npmDoes('trap "touch ../ended" INT; sh -c "touch ../began; exec tail -f /dev/null"');
  const script = `
    import { testCommand } from './commands.ts';
    const stop = new AbortController();
    process.on('SIGINT', () => stop.abort());
    await testCommand('test:release', ['mutants'], { ...${JSON.stringify(terminal)}, stop: stop.signal, say() {} });`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], { cwd: import.meta.dirname });
  await until(() => existsSync(`${folder}/began`));
  child.kill(signal);
  await until(() => existsSync(`${folder}/ended`) && (child.exitCode ?? child.signalCode) !== null);
});
