// The test installs the chart with each preset, `postgres` and `aws` with two replicas of every service. A pod posts,
// pushes and reads continuously, and records every failed request, even if a retry succeeded.
//
// Requests that may fail under load:
// - rolling updates, a drain of the node: none.
// - an upgrade that forgets the table files, refused and then forced (`postgres`): none.
// - an upgrade with an invalid table file, refused, and then a deleted pod of ingest (`postgres`): none.
// - upgrades that add a table and void one of its events, before an invoice (`postgres`): none.
// - an upgrade to an edited module, and its rollback (`postgres`, `aws`): none. Each read of a state must be right.
// - a pod is killed or runs out of memory: those on its connections, and repeats whose ids it still claims.
// - Postgres restarts, the NATS leader is killed, DNS stops for 20 s: all, but no service may restart.
//
// A 504 to a waiting read does not count as a failure. All clients must survive each fault. The final comparison also
// checks each client's op order. The NetworkPolicies must block calls from another namespace, and calls of a service to
// a pod that is not its store.
//
// Finally it installs the previous release, and under the same load upgrades it, rolls back and upgrades again. Only
// `dev` may fail requests meanwhile.
import { mkdir } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type App,
  type Bench,
  type Engine,
  type Hands,
  apps,
  buildImage,
  buildReleasedImages,
  refuse,
  root,
  withEngine,
  writeParts,
} from '@tidemark/tools-compose-test';
import { type Release, requireRelease, run } from '@tidemark/tools-services';
import type { Arguments } from './arguments.ts';
import { Cluster, TIDEMARK, gone, usageIn } from './cluster.ts';
import { RULES_SHOWN, editAndRollBack, installWithModule } from './edited-module.ts';
import {
  type Fault,
  dnsAway,
  drain,
  inexcusable,
  kill,
  natsLeaderGone,
  outOfMemory,
  postgresOutage,
  update,
} from './faults.ts';
import { forgottenTables } from './forgotten-tables.ts';
import { followKubernetesGuide } from './guide.ts';
import { Installation, type Preset, missing, serverImages } from './installation.ts';
import { invalidTable } from './invalid-table.ts';
import { consoleProblems, doctorProblems } from './operator.ts';
import { openDoors } from './policies.ts';
import type { RemoteClient } from './remote-client.ts';
import { voidedEvents } from './voided-events.ts';

/** With the file of the client that runs in the cluster. */
export interface KubernetesHands extends Hands {
  bundleClient(): Promise<string>;
}

/** Kubelets count what containers use every ten to twenty seconds. */
const COUNTED_WITHIN_MS = 20_000;
/** A fault is over when no request has failed for so long. */
const QUIET_MS = 5000;
/** How many of the promises that a fault broke are shown at once. All are reported at the end. */
const SHOWN_AT_ONCE = 5;
const WARNINGS_SHOWN = 40;
/** For a fault and the recovery from it, and for each step of the client. */
const MINUTES_MAX = 10;
const TAG = 'test';
const tagOf = (release: Release) => `released-${release}`;
/** Where the images' lists of parts go. */
const PARTS = path.join(root, 'dist/images');

/** What one installation goes through. */
interface Trial {
  readonly name: string;
  readonly stores: Preset;
  install(system: Installation): Promise<void>;
  /** Resolves to what is wrong with the operator's tools. */
  inspect?(cluster: Cluster): Promise<string[]>;
  readonly faults: readonly Fault[];
  readonly measured: boolean;
  /** If set, a state is read throughout, and must show these rules. */
  readonly rules?: readonly number[];
}

function trialsOf(args: Arguments): Trial[] {
  const rollouts = args.releases.flatMap((release) => args.presets.map((preset) => thereAndBack(release, preset)));
  const edits = args.module ? args.presets.filter((preset) => preset !== 'dev').map(withModule) : [];
  return [...(args.faults ? withFaults(args) : []), ...edits, ...rollouts];
}

function withFaults({ presets, updates, measure }: Arguments): Trial[] {
  const ofPods = [...Array.from({ length: updates }, () => update), drain, kill, outOfMemory];
  const faults = {
    dev: [{ ...update, name: 'update of the one pod', mayFail: 'cuts' } as const],
    postgres: [forgottenTables, invalidTable, voidedEvents, ...ofPods, postgresOutage, dnsAway],
    aws: [...ofPods, natsLeaderGone, dnsAway],
  };
  return presets.map((preset) => ({
    name: preset,
    stores: preset,
    // Helm and kustomize make the same objects, which tools/chart checks.
    install: (system) =>
      preset === 'dev' ? system.apply(preset, TAG) : system.install(TAG, `console.enabled=${preset === 'postgres'}`),
    inspect: async (cluster) => [
      ...(await doctorProblems(cluster, preset === 'dev')),
      ...(preset === 'postgres' ? await consoleProblems(cluster) : []),
    ],
    faults: faults[preset],
    measured: measure && preset === 'postgres',
  }));
}

function withModule(preset: Preset): Trial {
  return {
    name: `module-${preset}`,
    stores: preset,
    install: (system) => installWithModule(system, TAG),
    faults: editAndRollBack(TAG),
    measured: false,
    rules: RULES_SHOWN,
  };
}

/** From a release to this version and back, as docs/operating/upgrading.md says. */
function thereAndBack(release: Release, preset: Preset): Trial {
  const released = tagOf(release);
  const to = (name: string, tag: string): Fault => ({
    name,
    // One pod on embedded stores is away until its successor runs.
    mayFail: preset === 'dev' ? 'cuts' : 'none',
    run: (_, system) => system.install(tag),
  });
  return {
    name: `${release}-${preset}`,
    stores: preset,
    install: (system) => system.install(released),
    faults: [to('update to this version', TAG), to(`back to ${release}`, released), to('update again', TAG)],
    measured: false,
  };
}

/** Resolves to the exit code, when nothing is left of what was started. */
export async function runKubernetesTest(args: Arguments, hands: KubernetesHands): Promise<number> {
  const without = await missing(process.env);
  if (without !== null) {
    hands.complain(`SKIPPED: nothing was tested, for ${without}.`);
    return process.env['CI'] ? 1 : 2;
  }
  const tally = { passed: 0, failed: 0, skipped: 0 };
  const code = await withEngine(hands, (bench) => test(args, hands, bench, tally));
  const failed = code === 0 ? 0 : Math.max(1, tally.failed);
  hands.say(`${tally.passed} passed, ${failed} failed, ${tally.skipped} skipped`);
  return code === 2 && process.env['CI'] ? 1 : code;
}

/** Counts the faults and final comparisons. */
interface Tally {
  passed: number;
  failed: number;
  skipped: number;
}

async function test(args: Arguments, hands: KubernetesHands, bench: Bench, tally: Tally): Promise<void> {
  if (trialsOf(args).length > 0) await runTrials(args, hands, bench, tally);
  if (!args.guide) return;
  await followKubernetesGuide(args.loadImage, bench, hands.stop);
  tally.passed += 1;
}

async function runTrials(args: Arguments, hands: KubernetesHands, bench: Bench, tally: Tally): Promise<void> {
  const { engine, step } = bench;
  for (const release of args.releases) await requireRelease(release);
  await mkdir(PARTS, { recursive: true });
  // A cluster beside an engine that reaches no registry reaches none itself.
  const servers = bench.servers.then(async () => {
    for (const image of engine.own ? serverImages : []) await give(image, args, hands, engine);
  });
  // A failure is told below.
  servers.catch(() => {});
  for (const app of [...apps, 'console'] as const) {
    step(`building the image of ${app}`);
    const tag = `tidemark-${app}:${TAG}`;
    await buildImage({ app, tag }, engine, step, hands.stop);
    await give(tag, args, hands, engine);
    await writeParts(app, PARTS, engine, hands.stop);
  }
  for (const release of args.releases) await makeReleased(release, args, hands, bench);
  await servers;
  const program = await hands.bundleClient();
  const problems: string[] = [];
  for (const trial of trialsOf(args)) problems.push(...(await stand(trial, program, hands, bench, tally)));
  refuse(problems, hands);
}

/** Gives the cluster an image of the engine. */
async function give(image: string, { loadImage }: Arguments, { stop }: Hands, { env }: Engine): Promise<void> {
  if (loadImage !== null) await run('sh', ['-c', `${loadImage} "$1"`, 'sh', image], { env, signal: stop });
}

async function makeReleased(release: Release, args: Arguments, hands: Hands, { engine, step }: Bench): Promise<void> {
  const imageOf = (app: App) => `tidemark-${app}:${tagOf(release)}`;
  await buildReleasedImages(release, imageOf, engine, step, hands.stop);
  for (const app of apps) await give(imageOf(app), args, hands, engine);
}

/** Installs a system, lets it suffer under load, and resolves to the promises that it broke. */
async function stand(
  { name, stores, install, inspect, faults, measured, rules }: Trial,
  program: string,
  hands: KubernetesHands,
  { engine, guardian, step }: Bench,
  tally: Tally,
): Promise<string[]> {
  const namespace = `tidemark-test-${process.pid}-${name}`;
  const namespaces = [namespace, `${namespace}-stranger`];
  const ours = `tidemark-test=${process.pid}`;
  const remove = ['kubectl', 'delete', 'namespace', '--selector', ours] as const;
  guardian.hold({ env: engine.env, undo: [remove] });
  const [cluster, stranger] = namespaces.map((name) => new Cluster(engine.env, name, hands.stop)) as [Cluster, Cluster];
  for (const name of namespaces) {
    await cluster.kubectl('create', 'namespace', name);
    await cluster.kubectl('label', 'namespace', name, ours, 'pod-security.kubernetes.io/enforce=restricted');
  }
  const system = new Installation(cluster, stores);
  const problems: string[] = [];
  const judge = (found: readonly string[]) => {
    for (const problem of found.slice(0, SHOWN_AT_ONCE)) step(`  ${problem}`);
    tally[found.length === 0 ? 'passed' : 'failed'] += 1;
    problems.push(...found.map((one) => `${name}: ${one}`));
  };
  try {
    step(`${name}: installing`);
    await system.startServers(hands);
    await install(system);
    const client = await system.startClient(program, hands.say);
    step('playing the demo');
    const { code } = await inTime('the demo', client.ask('demo'));
    if (code !== 0) throw new Error('the demo failed');
    const open = await openDoors(cluster, stranger);
    step(open === null ? 'SKIPPED the NetworkPolicies: this cluster enforces none' : 'the NetworkPolicies are tried');
    if (open === null) tally.skipped += 1;
    else judge(open);
    if (inspect) judge(await inspect(cluster));
    if (measured) await measureUsage(cluster, client, step);
    await client.ask('start');
    if (rules) await client.ask('readStates');
    for (const fault of faults) judge(await inTime(fault.name, injectFault(fault, system, client, step)));
    step('waiting until all is folded, and reading it back');
    const { accepted, violations, failures } = await inTime('folding', client.ask('finish'));
    step(`${accepted} events and ops were accepted`);
    judge([...violations, ...inexcusable(faults.at(-1) ?? update, failures)]);
    if (rules) {
      const seen = await client.ask('rules');
      step(`${seen.reads} reads of the state were compared with the log`);
      judge(seen.rules.join() === rules.join() ? [] : [`expected the rules ${rules.join()}, not ${seen.rules.join()}`]);
    }
    client.end();
  } catch (error) {
    if (hands.stop.aborted) throw error;
    judge([(error as Error).message]);
  }
  if (problems.length > 0) hands.complain(await system.lastWords());
  const pods = await cluster.pods(TIDEMARK);
  await cluster.kubectl(...remove.slice(1), '--wait=false');
  // The next drain would find them.
  await gone(cluster, pods);
  return problems;
}

function inTime<T>(what: string, work: Promise<T>): Promise<T> {
  const late = sleep(MINUTES_MAX * 60_000, null, { ref: false }).then(() => {
    throw new Error(`${what}: not over after ${MINUTES_MAX} minutes`);
  });
  return Promise.race([work, late]);
}

/** Tells the cores for 1,000 events a second and the memory of each service. */
async function measureUsage(cluster: Cluster, client: RemoteClient, step: Bench['step']): Promise<void> {
  await sleep(COUNTED_WITHIN_MS);
  const before = await usageIn(cluster);
  const { events, seconds } = await client.ask('measure');
  step(`${events} events of 250 bytes were stored and folded in ${seconds.toFixed(1)} s`);
  await sleep(COUNTED_WITHIN_MS);
  for (const [name, { coreSeconds, megabytes }] of await usageIn(cluster)) {
    const cores = (coreSeconds - (before.get(name)?.coreSeconds ?? 0)) / (events / 1000);
    step(`  ${name}: ${cores.toFixed(2)} cores for 1000 events/s, ${megabytes} MB`);
  }
}

/** One fault under load. Resolves to what it broke, when no request fails any more. */
async function injectFault(
  fault: Fault,
  system: Installation,
  client: RemoteClient,
  step: Bench['step'],
): Promise<string[]> {
  const { cluster } = system;
  const restarts = () => cluster.pods(TIDEMARK).then((pods) => pods.reduce((sum, pod) => sum + pod.restarts, 0));
  const before = await restarts();
  const startedMs = performance.now();
  const warnings = cluster.followWarnings();
  await fault.run(cluster, system).catch((error: unknown) => {
    void warnings();
    throw error;
  });
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  const { stuck } = await client.ask('moves');
  const { requests, late, p99Ms, maxMs, ...first } = await client.ask('report');
  const failures = [...first.failures];
  for (let more = first.failures; more.length > 0; failures.push(...more)) {
    await sleep(QUIET_MS);
    more = (await client.ask('report')).failures;
  }
  step(
    `${fault.name}: ${seconds} s, ${failures.length} of ${requests} requests failed, ${late} asked again; p99 ${p99Ms} ms, at most ${maxMs} ms`,
  );
  const problems = inexcusable(fault, failures).map((line) => `${fault.name}: ${line}`);
  if (stuck.length > 0) problems.push(`${fault.name}: nothing goes on for ${stuck.join(', ')}`);
  const causes = (await warnings()).slice(0, problems.length > 0 ? WARNINGS_SHOWN : 0);
  for (const line of causes) step(`  ${line}`);
  if (fault.podsStay === true && (await restarts()) !== before) problems.push(`${fault.name}: a service restarted`);
  return problems;
}
