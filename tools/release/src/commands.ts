/** `npm run release`, and the two commands that run some of its steps without a record. */
import { parseArgs } from 'node:util';
import { run } from '@tidemark/tools-services';
import { Checkout, RECORD_FILE } from './checkout.ts';
import { checkMachine } from './prerequisites.ts';
import { Release, withoutOverrides } from './release.ts';
import { runStep, type StepOptions } from './run-step.ts';
import { allSteps, isNamed, PARTS, type Step, SUITES } from './steps.ts';

export interface Terminal extends Pick<StepOptions, 'root' | 'env' | 'stop'> {
  readonly say: (line: string) => void;
}

const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
const SHARED_OPTIONS = { 'load-image': text, 'own-cluster': flag, help: flag };
const CLUSTER_HELP = `  --load-image COMMAND  gives the cluster that KUBECONFIG names an image, as in npm run test:kubernetes
  --own-cluster         makes a cluster with .ci/kubernetes instead, and removes it`;

const RELEASE_HELP = `npm run release [-- VERSION options]     runs every step that has not passed on the committed files

It commits the version, the figures and ${RECORD_FILE}, and publishes nothing.

  --status              runs nothing, and prints the state of each step
  --minutes N           starts no step that would not finish in this time
  --only NAME           only this part or step; may be repeated
${CLUSTER_HELP}

  npm run release -- 1.2.3
  npm run release -- --minutes 150 --only simulator

Exit code: 0 all steps have passed, 1 one has failed or is flaky, 2 steps remain, 130 stopped by a signal.`;

const TEST_HELP = `npm run test:release [-- NAME... options]     runs parts or steps of the release, and records nothing

${SUITES.workflow.map((name) => `  ${name.padEnd(16)}${PARTS[name]!.about}`).join('\n')}

Without a name it runs the parts from ${SUITES['test:release'][0]} on.

  --list                prints the names of their steps
  --matrix              prints the steps of all parts as JSON, for the workflow
${CLUSTER_HELP}

  npm run test:release -- clusters variations/export
  npm run test:release -- compose kubernetes --load-image 'kind load docker-image'

A step that lacks a server, an engine or a cluster fails: it has checked nothing.`;

export async function releaseCommand(args: string[], terminal: Terminal): Promise<number> {
  const { root, stop, say } = terminal;
  const options = { ...SHARED_OPTIONS, status: flag, minutes: text, only: { ...text, multiple: true } } as const;
  const { values, positionals } = parseArgs({ args, options, allowPositionals: true });
  if (values.help) return print(RELEASE_HELP, terminal);
  const minutes = Number(values.minutes ?? Infinity);
  if (!(minutes > 0)) throw new Error('--minutes: expected a number above 0');
  if (positionals.length > (values.status ? 0 : 1)) throw new Error(`unexpected argument ${positionals.at(-1)}`);
  const checkout = new Checkout(root);
  const [changed] = checkout.changed();
  if (changed !== undefined) throw new Error(`${changed} has changed: commit or stash that first`);
  const steps = select(allSteps(checkout.files()), SUITES.release);
  const chosen = select(steps, values.only ?? SUITES.release);
  const release = new Release(checkout, steps, say);
  if (values.status) return release.status();
  if (!checkout.canCommit()) throw new Error('no step ran: set user.name and user.email with git config');
  if (positionals[0] !== undefined) await setVersion(checkout, positionals[0], terminal);
  const stepOptions = { ...terminal, loadImage: values['load-image'], ownCluster: values['own-cluster'] };
  say('checking the prerequisites');
  const machine = await checkMachine(release.due(chosen), { ...stepOptions, env: withoutOverrides(terminal.env) });
  await release.run(chosen, { ...stepOptions, machine, minutes });
  if (stop.aborted) return 130;
  say('');
  const code = release.status();
  if (code === 0)
    say(release.due().length === 0 ? publishingHelp(checkout.version) : 'to build the packages: npm run release');
  return code;
}

export async function testCommand(suite: keyof typeof SUITES, args: string[], terminal: Terminal): Promise<number> {
  const { root, stop, say } = terminal;
  const options = { ...SHARED_OPTIONS, list: flag, matrix: flag };
  const { values, positionals } = parseArgs({ args, options, allowPositionals: true });
  if (values.help) return print(TEST_HELP, terminal);
  const all = select(allSteps(new Checkout(root).files()), SUITES.workflow);
  if (values.matrix) return print(JSON.stringify(matrixOf(all)), terminal);
  const steps = select(all, positionals.length > 0 ? positionals : SUITES[suite]);
  if (values.list) return print(steps.map(({ name }) => name).join('\n'), terminal);
  const cluster = { loadImage: values['load-image'], ownCluster: values['own-cluster'] };
  const stepOptions = { ...terminal, ...cluster, echoes: true, allowsMissingServers: suite === 'test:long' };
  const lines = [''];
  const failed: string[] = [];
  for (const step of steps) {
    if (stop.aborted) break;
    say(`\n== ${step.name}`);
    const { passed, hasSkipped, seconds } = await runStep(step, stepOptions);
    lines.push(`${passed ? 'ok  ' : 'FAIL'} ${step.name} (${seconds} s)${hasSkipped ? ', with skipped tests' : ''}`);
    if (!passed) failed.push(step.name);
  }
  say(lines.join('\n'));
  if (stop.aborted) return 130;
  const again = [...failed, ...clusterFlags(cluster)].join(' ');
  if (failed.length > 0) say(`to repeat the failed steps: npm run test:release -- ${again}`);
  // Like npm test, it ends with the line that CI reads. Here it counts steps.
  say(`${steps.length - failed.length} passed, ${failed.length} failed, 0 skipped`);
  return failed.length === 0 ? 0 : 1;
}

function clusterFlags({ loadImage, ownCluster }: Pick<StepOptions, 'loadImage' | 'ownCluster'>): string[] {
  if (ownCluster) return ['--own-cluster'];
  return loadImage === undefined ? [] : ['--load-image', `'${loadImage.replaceAll("'", "'\\''")}'`];
}

function select(steps: readonly Step[], names: readonly string[]): Step[] {
  const unknown = names.find((name) => !steps.some((step) => isNamed(step, name)));
  if (unknown !== undefined) throw new Error(`unknown part or step ${unknown}; see npm run test:release -- --help`);
  return steps.filter((step) => names.some((name) => isNamed(step, name)));
}

/** Steps that need Docker run on the runner itself, and the others in a Debian container. */
function matrixOf(steps: readonly Step[]): Record<'debian' | 'docker', string[]> {
  const { debian = [], docker = [] } = Object.groupBy(steps, ({ needs }) =>
    needs?.includes('docker') ? 'docker' : 'debian',
  );
  return { debian: debian.map(({ name }) => name), docker: docker.map(({ name }) => name) };
}

async function setVersion(checkout: Checkout, version: string, { root, env }: Terminal): Promise<void> {
  if (!/^\d+\.\d+\.\d+(-[\w.]+)?$/.test(version)) throw new Error(`${version} is not a version such as 1.2.3`);
  if (version === checkout.version) return;
  await run('npm', ['version', version, '--no-git-tag-version'], { cwd: root, env });
  checkout.commit(`release: set the version to ${version}`, checkout.changed());
}

function publishingHelp(version: string): string {
  return `To publish it:
  git tag v${version} && git push origin HEAD v${version}
  gh release create v${version} dist/release/*.tgz dist/release/SHA256SUMS
  npm publish ./dist/release/tidemark-client-${version}.tgz --access public
  helm push dist/release/chart/tidemark-${version}.tgz oci://REGISTRY`;
}

function print(output: string, { say }: Terminal): number {
  say(output);
  return 0;
}
