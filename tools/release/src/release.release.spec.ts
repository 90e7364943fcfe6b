import { execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { Checkout, RECORD_FILE } from './checkout.ts';
import { testCommand } from './commands.ts';
import { Release, type RunOptions } from './release.ts';
import type { Step } from './steps.ts';

let folder: string;
let root: string;
let lines: string[];

const sh = (script: string) => execFileSync('sh', ['-ec', script], { cwd: root, stdio: 'pipe' });
const CONFIGURE = 'git config user.name test; git config user.email test@example.com; git config commit.gpgsign false';
const releaseOf = (steps: Step[]) => new Release(new Checkout(root), steps, (line) => lines.push(line));
const step = (name: string, script = 'true', more: Partial<Step> = {}): Step => ({
  name,
  command: ['sh', '-c', `echo ${name} >>../ran; ${script}`],
  inputs: {},
  ...more,
});

/** Returns the names of the steps that ran, and the exit code. */
async function run(steps: Step[], more: Partial<RunOptions> = {}) {
  writeFileSync(`${folder}/ran`, '');
  const machine = { missing: new Map(), versions: { NATS: '1' } };
  const stop = new AbortController().signal;
  await releaseOf(steps).run(steps, { root, env: process.env, stop, machine, minutes: Infinity, ...more });
  return [...readFileSync(`${folder}/ran`, 'utf8').split('\n').filter(Boolean), releaseOf(steps).status()];
}

beforeEach(() => {
  folder = mkdtempSync(path.join(tmpdir(), 'tidemark-release-'));
  root = `${folder}/checkout`;
  lines = [];
  mkdirSync(root);
  sh(`git init; ${CONFIGURE}; echo '{"version":"1.2.0"}' >package.json; echo dist >.gitignore`);
  sh('git add .; git commit -m first');
});
afterEach(() => rmSync(folder, { recursive: true }));

test('a failure does not stop the run, and its step goes first after the fix', async () => {
  const steps = [step('a'), step('b', 'test -f fix'), step('c', 'echo NATS 2.14.0')];
  expect(releaseOf(steps).status()).toBe(2);
  expect(await run(steps)).toEqual(['a', 'b', 'c', 1]);
  expect(await run(steps)).toEqual(['b', 1]);
  sh('touch fix; git add fix; git commit -m fix');
  expect(await run(steps)).toEqual(['b', 'a', 'c', 0]);
  expect(JSON.parse(new Checkout(root).read(RECORD_FILE)).c).toMatchObject({ versions: { NATS: '2.14.0' } });
});

test('a fresh clone continues, and builds the packages again', async () => {
  const steps = [step('a'), step('b', 'true', { needs: ['docker'] }), step('c', 'touch dist/c', { output: 'dist/c' })];
  const machine = { missing: new Map([['docker', 'start it'] as const]), versions: {} };
  expect(await run(steps, { machine })).toEqual(['a', 'c', 2]);
  expect(lines).toContain('skipped  b: start it');
  sh(`git clone . ../clone; cd ../clone; ${CONFIGURE}`);
  root = `${folder}/clone`;
  expect(await run(steps)).toEqual(['b', 'c', 0]);
  expect(await run(steps)).toEqual([0]);
});

test('a step that passes after a failure on the same files blocks the release until it has a cause', async () => {
  const steps = [step('a', 'test -f ../luck')];
  await run(steps);
  sh('touch ../luck');
  expect(await run(steps)).toEqual(['a', 1]);
  expect(await run(steps)).toEqual([1]);
  sh(`sed -i 's/"cause": ""/"cause": "a download failed"/' ${RECORD_FILE}`);
  expect(await run(steps)).toEqual([0]);
});

test('a flaky step keeps the log of its failure, and still needs a cause after another change', async () => {
  const steps = [step('a', 'cat ../luck')];
  await run(steps);
  sh('touch ../luck');
  await run(steps);
  sh('touch change; git add change; git commit -m change');
  expect(await run(steps)).toEqual(['a', 1]);
  expect(new Checkout(root).read('dist/release-logs/a.failed.log')).toContain('cat: ');
});

test('a failure counts also if it leaves a file behind', async () => {
  const steps = [step('a', 'touch core; false')];
  await expect(run(steps)).rejects.toThrow('core changed while a ran');
  expect(releaseOf(steps).status()).toBe(1);
});

test('a benchmark that passes after its fix is not flaky', async () => {
  const steps = [step('figures', 'test -f fix', { inputs: 'minor version' })];
  expect(await run(steps)).toEqual(['figures', 1]);
  sh('touch fix; git add fix; git commit -m fix');
  expect(await run(steps)).toEqual(['figures', 0]);
});

test.each([
  'SKIPPED a full disk: no right to mount a small disk',
  'skipped: 2 tests whose sample data is missing',
  '0 passed, 0 failed, 7 skipped',
])('a step that reports skipped tests has not passed (%#)', async (output) => {
  const steps = [step('a', 'cat ../output'), step('b', 'cat ../output')];
  writeFileSync(`${folder}/output`, `${output}\n`);
  expect(await run(steps)).toEqual(['a', 'b', 2]);
  sh(`sed -i '0,/"cause": ""/s//"cause": "checked by hand"/' ${RECORD_FILE}`);
  writeFileSync(`${folder}/output`, '10 passed, 0 failed, 7 skipped\n');
  expect(await run(steps)).toEqual(['b', 0]);
});

test('variables of the shell neither shorten a step nor replace its servers', async () => {
  const env = { ...process.env, TIDEMARK_CRASH_MOMENTS: '1', NATS_URL: 'mine' };
  expect(await run([step('a', 'test -z "$TIDEMARK_CRASH_MOMENTS$NATS_URL"')], { env })).toEqual(['a', 0]);
});

test('packages of older files are built again, although another clone has passed the step', async () => {
  const steps = [step('a', 'touch dist/a', { output: 'dist/a' })];
  await run(steps);
  sh('mv dist ../older; touch change; git add change; git commit -m change');
  await run(steps);
  sh('rm -r dist; mv ../older dist');
  expect(await run(steps)).toEqual(['a', 0]);
});

test('a process that a step leaves behind does not hold up the run', async () => {
  const leak = 'setsid sh -c "while test -e ../ran; do sleep 0.1; done" &';
  expect(await run([step('a', leak)])).toEqual(['a', 0]);
});

test('only test:release sets CI, and its command to repeat a step keeps the cluster', async () => {
  sh('mkdir -p libs tools/sim; touch libs/a.long.spec.ts libs/a.release.spec.ts tools/sim/a.long.spec.ts');
  sh('mkdir -p tools/e2e/src/model; touch tools/e2e/src/model/a.long.spec.ts');
  writeFileSync(`${folder}/npm`, '#!/bin/sh\ntest -z "$CI"', { mode: 0o755 });
  const stop = new AbortController().signal;
  const terminal = { root, env: { PATH: folder }, stop, say: (line: string) => lines.push(line) };
  expect(await testCommand('test:long', ['mutants'], terminal)).toBe(0);
  expect(await testCommand('test:release', ['kubernetes/guide', '--load-image', 'kind load'], terminal)).toBe(1);
  expect(lines.slice(-2)).toEqual([
    "to repeat the failed steps: npm run test:release -- kubernetes/guide --load-image 'kind load'",
    '0 passed, 1 failed, 0 skipped',
  ]);
});

test('a step starts only if its last duration fits into the time', async () => {
  await run([step('b')]);
  sh('touch change; git add change; git commit -m change');
  expect(await run([step('a'), step('b')], { minutes: 10 })).toEqual(['b', 2]);
});

test('a step during which files change has no result', async () => {
  const steps = [step('a', 'touch edited')];
  await expect(run(steps)).rejects.toThrow('edited changed while a ran');
  expect(releaseOf(steps).status()).toBe(2);
});

test('figures are committed, and measured once for a minor version', async () => {
  const measure = 'mkdir -p docs/operating; echo 1 >>docs/operating/figures.json';
  const steps = [
    step('a'),
    step('figures', measure, { inputs: 'minor version' }),
    step('gate', '', { inputs: 'all files' }),
  ];
  expect(await run(steps)).toEqual(['a', 'figures', 'gate', 0]);
  sh('sed -i s/1.2.0/1.2.1/ package.json; git commit -am patch');
  expect(await run(steps)).toEqual(['a', 'gate', 0]);
  sh('sed -i s/1.2.1/1.3.0/ package.json; git commit -am minor');
  expect(await run(steps)).toEqual(['a', 'figures', 'gate', 0]);
});

test.each(['SIGINT', 'SIGKILL'] as const)(
  '%s ends the running step, and the next run begins with it',
  async (signal) => {
    const hang = 'test -f ../ended && exit; trap "touch ../ended" INT; sh -c "touch ../began; exec tail -f /dev/null"';
    const steps = [step('a'), step('b', hang)];
    const script = `
    import { Checkout } from './checkout.ts';
    import { Release } from './release.ts';
    const [root, steps] = ${JSON.stringify([root, steps])};
    const stop = new AbortController();
    process.on('SIGINT', () => stop.abort());
    const options = { root, env: process.env, stop: stop.signal, machine: {}, minutes: Infinity };
    await new Release(new Checkout(root), steps, () => {}).run(steps, options);`;
    const child = spawn(process.execPath, ['--input-type=module', '-e', script], { cwd: import.meta.dirname });
    await until(() => existsSync(`${folder}/began`));
    child.kill(signal);
    await until(() => existsSync(`${folder}/ended`) && (child.exitCode ?? child.signalCode) !== null);
    expect(await run(steps)).toEqual(['b', 0]);
  },
);
