/** `npm run release`, and the two commands that run parts by name. */
import { parseArgs } from 'node:util';
import { run } from '@tidemark/tools-services';
import { Checkout } from './checkout.ts';
import type { checkMachine } from './prerequisites.ts';
import { logFileOf, runStep, type StepOptions } from './run-step.ts';
import { allSteps, PARTS, RELEASE_LIST, select, type Step, SUITES } from './steps.ts';

export interface Terminal extends Pick<StepOptions, 'root' | 'env' | 'stop'> {
  readonly say: (line: string) => void;
  readonly checkMachine: typeof checkMachine;
}

interface Result {
  readonly step: Step;
  /** A partial step has passed, but skipped tests. */
  readonly state: 'ok' | 'partial' | 'FAIL' | 'not run';
  readonly seconds: number;
}

/** These variables change what the tests check, so a release ignores them. */
const TEST_OVERRIDE =
  /^(ENGLISH_POSTGRES|DYNAMODB_ENDPOINT|DEBIAN_SUITE|TIDEMARK_(SEED|PROPERTY_SEED|CRASH_MOMENTS|LAST_RELEASE))$/;

const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
const SHARED_OPTIONS = { 'load-image': text, 'own-cluster': flag, list: flag, help: flag };
const CLUSTER_HELP = `  --load-image COMMAND  gives the cluster that KUBECONFIG names an image, as in npm run test:kubernetes
  --own-cluster         makes a cluster with .ci/kubernetes instead, and removes it`;

const RELEASE_HELP = `npm run release [-- VERSION options]     runs the release list on HEAD, and builds the packages

Run it on a commit whose gate has passed. It takes about four hours, and commits and publishes nothing. If VERSION is
new, it only writes that version into the files: commit them, and run it again.

  --list                prints the names of the steps
  --only NAME           only this part or step; may be repeated
${CLUSTER_HELP}

  npm run release -- 1.2.3
  npm run release -- --only new-seeds --only variations/export

Exit code: 0 the steps have passed, 1 one has not, 2 the version must be committed, 130 stopped by a signal.`;

const TEST_HELP = `npm run test:release [-- NAME... options]     runs parts or steps by name

${Object.entries(PARTS)
  .map(([name, { about }]) => `  ${name.padEnd(18)}${about}`)
  .join('\n')}

Without a name it runs the parts from ${SUITES['test:release'][0]} on, except figures and packages.

  --list                prints the names of their steps
  --matrix              prints them as JSON for the workflow; without a name, those of all checks
${CLUSTER_HELP}

  npm run test:release -- clusters variations/export
  npm run test:release -- compose kubernetes --load-image 'kind load docker-image'

A step that lacks a server, an engine or a cluster fails: it has checked nothing.`;

export async function releaseCommand(args: string[], terminal: Terminal): Promise<number> {
  const { root, stop, say } = terminal;
  const options = { ...SHARED_OPTIONS, only: { ...text, multiple: true } } as const;
  const { values, positionals } = parseArgs({ args, options, allowPositionals: true });
  if (values.help) return print(RELEASE_HELP, terminal);
  if (positionals.length > 1) throw new Error(`unexpected argument ${positionals[1]}`);
  const checkout = new Checkout(root);
  const commit = checkout.head();
  const steps = select(allSteps(checkout.files(), commit), values.only ?? RELEASE_LIST);
  if (values.list) return print(namesOf(steps).join('\n'), terminal);
  const [changed] = checkout.changed();
  if (changed !== undefined) throw new Error(`no step ran: ${changed} has changed, so commit or stash that first`);
  const [version = checkout.version] = positionals;
  if (version !== checkout.version) return setVersion(version, terminal);

  const cluster = { loadImage: values['load-image'], ownCluster: values['own-cluster'] };
  const env = Object.fromEntries(Object.entries(terminal.env).filter(([name]) => !TEST_OVERRIDE.test(name)));
  const results = await runRelease(steps, { ...terminal, ...cluster, env });
  say(`\nversion ${version}, commit ${commit}\n${summaryOf(results)}`);
  if (stop.aborted) return 130;
  if (checkout.head() !== commit || checkout.changed().length > 0)
    throw new Error('files changed while the steps ran, so these results do not hold for that commit');
  const open = results.filter(({ state }) => state !== 'ok').flatMap(({ step }) => ['--only', step.name]);
  if (open.length > 0) {
    say(`to repeat what has not passed: npm run release -- ${[...open, ...clusterFlags(cluster)].join(' ')}`);
    return 1;
  }
  if (steps.at(-1)?.name === 'packages') say(publishingHelp(version));
  return 0;
}

export async function testCommand(suite: keyof typeof SUITES, args: string[], terminal: Terminal): Promise<number> {
  const { root, stop, say } = terminal;
  const options = { ...SHARED_OPTIONS, matrix: flag };
  const { values, positionals } = parseArgs({ args, options, allowPositionals: true });
  if (values.help) return print(TEST_HELP, terminal);
  const checkout = new Checkout(root);
  const names = positionals.length > 0 ? positionals : SUITES[values.matrix ? 'workflow' : suite];
  const steps = select(allSteps(checkout.files(), checkout.head()), names);
  if (values.matrix) return print(JSON.stringify(matrixOf(steps)), terminal);
  if (values.list) return print(namesOf(steps).join('\n'), terminal);
  const cluster = { loadImage: values['load-image'], ownCluster: values['own-cluster'] };
  const stepOptions = { ...terminal, ...cluster, echoes: true, allowsMissingServers: suite === 'test:long' };
  const results: Result[] = [];
  for (const step of steps) {
    if (!stop.aborted) say(`\n== ${step.name}`);
    results.push(await attempt(step, stepOptions));
  }
  say(`\n${summaryOf(results)}`);
  if (stop.aborted) return 130;
  const failed = results.filter(({ state }) => state === 'FAIL').map(({ step }) => step.name);
  const again = [...failed, ...clusterFlags(cluster)].join(' ');
  if (failed.length > 0) say(`to repeat the failed steps: npm run test:release -- ${again}`);
  // Like npm test, it ends with the line that CI reads. Here it counts steps.
  say(`${steps.length - failed.length} passed, ${failed.length} failed, 0 skipped`);
  return failed.length === 0 ? 0 : 1;
}

/** A step that fails, or lacks its engine or cluster, does not stop the others. */
async function runRelease(steps: readonly Step[], options: StepOptions & Terminal): Promise<Result[]> {
  const { say, stop } = options;
  say('checking the prerequisites');
  const missing = await options.checkMachine(steps, options);
  for (const [need, fix] of missing) say(`steps that need ${need} will not run: ${fix}`);
  const results: Result[] = [];
  for (const step of steps) {
    if (stop.aborted || step.needs?.some((need) => missing.has(need))) {
      results.push({ step, state: 'not run', seconds: 0 });
      continue;
    }
    say(`running  ${step.name} (${results.length + 1} of ${steps.length}), into ${logFileOf(step)}`);
    const result = await attempt(step, options);
    say(lineOf(result));
    results.push(result);
  }
  return results;
}

/** A step that a signal interrupts counts as not run. */
async function attempt(step: Step, options: StepOptions): Promise<Result> {
  if (options.stop.aborted) return { step, state: 'not run', seconds: 0 };
  const { passed, hasSkipped, seconds } = await runStep(step, options);
  if (options.stop.aborted) return { step, state: 'not run', seconds };
  if (!passed) return { step, state: 'FAIL', seconds };
  return { step, state: hasSkipped ? 'partial' : 'ok', seconds };
}

function summaryOf(results: readonly Result[]): string {
  const seconds = results.reduce((sum, result) => sum + result.seconds, 0);
  return [...results.map(lineOf), `${'total'.padEnd(41)}${formatMinutes(seconds)}`].join('\n');
}

function lineOf({ step, state, seconds }: Result): string {
  const notes = {
    ok: '',
    partial: `it skipped tests; see ${logFileOf(step)}`,
    FAIL: `see ${logFileOf(step)}`,
    'not run': '',
  };
  const seed = step.command.filter((word) => word.startsWith('--seed='));
  const columns = `${state.padEnd(9)}${step.name.padEnd(32)}${formatMinutes(seconds)}`;
  return [columns, ...seed, notes[state]].join('  ').trimEnd();
}

function formatMinutes(seconds: number): string {
  return `${(seconds / 60).toFixed(1).padStart(6)} min`;
}

function namesOf(steps: readonly Step[]): string[] {
  return steps.map(({ name }) => name);
}

function clusterFlags({ loadImage, ownCluster }: Pick<StepOptions, 'loadImage' | 'ownCluster'>): string[] {
  if (ownCluster) return ['--own-cluster'];
  return loadImage === undefined ? [] : ['--load-image', `'${loadImage.replaceAll("'", "'\\''")}'`];
}

/** Steps that need Docker run on the runner itself, and the others in a Debian container. */
function matrixOf(steps: readonly Step[]): Record<'debian' | 'docker', string[]> {
  const { debian = [], docker = [] } = Object.groupBy(steps, ({ needs }) =>
    needs?.includes('docker') ? 'docker' : 'debian',
  );
  return { debian: namesOf(debian), docker: namesOf(docker) };
}

/** No step runs before the new version is committed, because some steps install from git. */
async function setVersion(version: string, { root, env, say }: Terminal): Promise<number> {
  if (!/^\d+\.\d+\.\d+(-[\w.]+)?$/.test(version)) throw new Error(`${version} is not a version such as 1.2.3`);
  await run('npm', ['version', version, '--no-git-tag-version'], { cwd: root, env });
  say(
    `The files now have the version ${version}, and no step ran. Commit them, run the gate, and then: npm run release`,
  );
  return 2;
}

function publishingHelp(version: string): string {
  return `If the whole list has passed, publish it:
  git tag v${version} && git push origin HEAD v${version}
  gh release create v${version} dist/release/*.tgz dist/release/SHA256SUMS
  npm publish ./dist/release/tidemark-client-${version}.tgz --access public
  helm push dist/release/chart/tidemark-${version}.tgz oci://REGISTRY`;
}

function print(output: string, { say }: Terminal): number {
  say(output);
  return 0;
}
