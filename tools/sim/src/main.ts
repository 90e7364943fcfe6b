import { parseArgs } from 'node:util';
import { counterexamples } from './cases/counterexamples.ts';
import { type RandomCase, type RunResult, runSeed } from './cases/random-case.ts';
import { plainAt49, randomCases } from './cases/random-cases.ts';
import { type SmallCase, smallRun } from './cases/small-case.ts';
import { smallCases } from './cases/small-cases.ts';
import { CONSUMER_CASES, type ConsumerCase, runConsumers, runConsumerSeeds } from './consumers/run.ts';
import { PARTITION_CASES, type PartitionCase, runPartitions, runPartitionSeeds } from './partitions/run.ts';
import { FOLD_CASES, type FoldCase } from './fold/fold-plan.ts';
import { runFoldSeeds } from './fold/fold-seeds.ts';
import { runFold } from './fold/run-fold.ts';
import { INGEST_CASES, type IngestCase, runIngest } from './ingest/run.ts';
import { runIngestSeeds } from './ingest/seeds.ts';
import { INTAKE_CASES, type IntakeCase, runIntake, runIntakeSeeds } from './intake/run.ts';
import { LIFETIME_CASES, type LifetimeCase } from './lifetime/plan.ts';
import { runLifetime } from './lifetime/run.ts';
import { runLifetimeSeeds } from './lifetime/seeds.ts';
import { type Failure, runSeeds, runSmall } from './run-set.ts';
import { replay } from './scheduler/explore.ts';

const small: readonly SmallCase[] = [...smallCases, ...counterexamples.flatMap(({ wrong, right }) => [wrong, right])];
const random: readonly RandomCase[] = [...randomCases, plainAt49];
/** Broken on purpose: they run only when they are asked for by name. */
const broken = new Set<string>([plainAt49.name, ...counterexamples.map(({ wrong }) => wrong.name)]);

const column = (cases: readonly { readonly name: string; readonly about: string }[]) =>
  cases.map(({ name, about }) => `  ${name.padEnd(22)} ${about}${broken.has(name) ? ' (breaks)' : ''}`).join('\n');

const help = `Runs the relay's DynamoDB store, with its cuts and restores, on a simulated DynamoDB that promises what AWS documents and no more, ingest on stores that lose calls and answers, fold workers on a simulated DynamoDB Streams, and webhooks, consumers and relays in a split or a takeover that are killed and paused.

usage: npm run sim -- [--seeds N | --minutes N] [--seed S] [--case NAME]... [--schedules N] [--trace LINES]
                      [--path CHOICES]

  --seeds N       seeds of each random case (default 20)
  --minutes N     shares this time among the random cases, which each run at least one seed; no small cases
  --seed S        the first seed (default 1); with --trace: this seed alone
  --case NAME     this case alone; may be given again; the beginning of a name stands for all that begin so
  --schedules N   schedules of each small case at most (default 20000)
  --trace LINES   prints the last events of each run
  --path CHOICES  one schedule of a small case, as a failure names it

Random cases, one run per seed:
${column(random)}
${column(LIFETIME_CASES)}
${column(INGEST_CASES)}
${column(FOLD_CASES)}
${column(CONSUMER_CASES)}
${column(PARTITION_CASES)}
${column(INTAKE_CASES)}

Small cases, every schedule:
${column(small)}
`;

interface Totals {
  schedules: number;
  readonly failures: Failure[];
}

/** A random case, of any part of the system. */
interface Simulation {
  readonly name: string;
  readonly run: (seed: number) => Promise<SeedResult>;
}

interface SeedResult {
  readonly events: number;
  readonly anomalies: object;
  readonly failures: readonly Failure[];
}

/** A case runs consecutive seeds until it reaches one of the limits. */
interface Budget {
  readonly firstSeed: number;
  readonly seedsMax: number;
  readonly durationMsMax: number;
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      help: { type: 'boolean', short: 'h' },
      seeds: { type: 'string' },
      minutes: { type: 'string' },
      seed: { type: 'string' },
      case: { type: 'string', multiple: true },
      schedules: { type: 'string' },
      trace: { type: 'string' },
      path: { type: 'string' },
    },
  });
  if (values.help) return say(help);
  const isAsked = asked(values.case);
  const chosen = {
    small: small.filter(isAsked),
    random: random.filter(isAsked),
    lifetime: LIFETIME_CASES.filter(isAsked),
    ingest: INGEST_CASES.filter(isAsked),
    fold: FOLD_CASES.filter(isAsked),
    consumers: CONSUMER_CASES.filter(isAsked),
    partitions: PARTITION_CASES.filter(isAsked),
    intake: INTAKE_CASES.filter(isAsked),
  };
  if (Object.values(chosen).every((cases) => cases.length === 0)) {
    say(`no case is named ${values.case?.join(', ')}\n\n${help}`);
    process.exitCode = 2;
    return;
  }
  if (values.path !== undefined) return showPath(chosen.small, values.path.split(',').map(Number));
  const from = integer(values.seed, 1);
  const lines = integer(values.trace, 0);
  if (lines > 0) return showSeed(chosen, from, lines);
  const totals: Totals = { schedules: 0, failures: [] };
  const simulations = simulationsOf(chosen);
  let budget: Budget;
  if (values.minutes === undefined) {
    await exploreAll(chosen.small, integer(values.schedules, 20_000), totals);
    const seedsMax = integer(values.seeds, values.seed === undefined ? 20 : 1);
    budget = { firstSeed: from, seedsMax, durationMsMax: Infinity };
  } else {
    const minutes = Number(values.minutes);
    if (!Number.isFinite(minutes) || minutes <= 0) throw new Error('--minutes: expected a number above 0');
    if (values.seeds !== undefined) throw new Error('give either --minutes or --seeds');
    if (simulations.length === 0) throw new Error('--minutes runs only random cases, and --case names none');
    budget = { firstSeed: from, seedsMax: Infinity, durationMsMax: (minutes * 60_000) / simulations.length };
  }
  for (const simulation of simulations) await simulate(simulation, budget, totals);
  for (const { what, replay: command } of totals.failures.slice(0, 50)) say(`VIOLATION ${what}\n  ${command}`);
  say(`${totals.schedules} schedules and runs, ${totals.failures.length} violations`);
  process.exitCode = totals.failures.length === 0 ? 0 : 1;
}

function asked(names: readonly string[] | undefined) {
  if (names === undefined) return ({ name }: { readonly name: string }) => !broken.has(name);
  const worlds = [LIFETIME_CASES, INGEST_CASES, FOLD_CASES, CONSUMER_CASES, PARTITION_CASES, INTAKE_CASES];
  const exact = new Set([...small, ...random, ...worlds.flat()].map(({ name }) => name));
  return ({ name }: { readonly name: string }) =>
    names.some((one) => (exact.has(one) ? name === one : name.startsWith(one)));
}

async function exploreAll(cases: readonly SmallCase[], schedulesMax: number, totals: Totals): Promise<void> {
  for (const one of cases) {
    const { schedules, states, exhausted, failures } = await runSmall(one, { schedulesMax, stepsMax: STEPS_MAX });
    totals.schedules += schedules;
    totals.failures.push(...failures);
    const end = failures.length > 0 ? 'VIOLATED' : exhausted ? 'all of them' : 'the bound was reached';
    say(`${one.name.padEnd(22)} ${schedules} schedules, ${states} states: ${end}`);
  }
}

const STEPS_MAX = 1000;

function simulationsOf(chosen: Chosen): Simulation[] {
  const each = <Case extends { readonly name: string }>(
    cases: readonly Case[],
    run: (one: Case, seeds: readonly number[]) => Promise<SeedResult>,
  ): Simulation[] => cases.map((one) => ({ name: one.name, run: (seed) => run(one, [seed]) }));
  return [
    ...each(chosen.random, async (one, seeds) => {
      const result = await runSeeds([one], seeds);
      return { ...result, events: result.steps };
    }),
    ...each(chosen.lifetime, (one, seeds) => runLifetimeSeeds([one], seeds)),
    ...each(chosen.ingest, runIngestSeeds),
    ...each(chosen.fold, (one, seeds) => runFoldSeeds(one, seeds, { twice: true })),
    ...each(chosen.consumers, runConsumerSeeds),
    ...each(chosen.partitions, runPartitionSeeds),
    ...each(chosen.intake, runIntakeSeeds),
  ];
}

async function simulate({ name, run }: Simulation, budget: Budget, totals: Totals): Promise<void> {
  const { firstSeed, seedsMax, durationMsMax } = budget;
  const endMs = performance.now() + durationMsMax;
  const label = name.padEnd(22);
  const anomalies = new Map<string, number>();
  const sum = { runs: 0, events: 0, violations: 0 };
  do {
    const seed = firstSeed + sum.runs;
    const result = await run(seed).catch((cause: unknown) => {
      throw new Error(`${name} crashed on seed ${seed}`, { cause });
    });
    sum.runs++;
    sum.events += result.events;
    sum.violations += result.failures.length;
    totals.failures.push(...result.failures);
    for (const [kind, count] of Object.entries(result.anomalies))
      anomalies.set(kind, (anomalies.get(kind) ?? 0) + count);
    if (sum.runs % 50 === 0 && seedsMax !== Infinity) say(`${label} ${sum.runs} of ${seedsMax} seeds`);
  } while (sum.runs < seedsMax && performance.now() < endMs);
  totals.schedules += sum.runs;
  say(`${label} seeds ${firstSeed} to ${firstSeed + sum.runs - 1}, ${sum.events} events, ${sum.violations} violations`);
  say(`${' '.repeat(22)} ${[...anomalies].map(([kind, count]) => `${kind} ${count}`).join(', ')}`);
}

async function showPath(cases: readonly SmallCase[], path: readonly number[]): Promise<void> {
  for (const one of cases) {
    const { trace, violations } = await replay((choices, lines) => smallRun(one, choices, lines), path);
    say([...trace, ...violations].join('\n'));
    if (violations.length > 0) process.exitCode = 1;
  }
}

interface Chosen {
  readonly random: readonly RandomCase[];
  readonly lifetime: readonly LifetimeCase[];
  readonly ingest: readonly IngestCase[];
  readonly fold: readonly FoldCase[];
  readonly consumers: readonly ConsumerCase[];
  readonly partitions: readonly PartitionCase[];
  readonly intake: readonly IntakeCase[];
}

async function showSeed(
  { random: cases, lifetime, ingest, fold, consumers, partitions, intake }: Chosen,
  seed: number,
  traceLines: number,
): Promise<void> {
  const show = (name: string, run: Pick<RunResult, 'trace' | 'violations' | 'hash'>) => {
    say(run.trace.join('\n'));
    say(`${name}, seed ${seed}, trace ${run.hash}: ${run.violations.join('\n') || 'no violation'}`);
    if (run.violations.length > 0) process.exitCode = 1;
  };
  for (const one of fold) show(one.name, await runFold(one, seed, { traceLines }));
  for (const one of partitions) show(one.name, await runPartitions(one, seed, { traceLines }));
  for (const one of intake) show(one.name, await runIntake(one, seed, { traceLines }));
  for (const one of consumers) show(one.name, await runConsumers(one, seed, { traceLines }));
  for (const one of ingest) {
    const run = await runIngest(one, seed, { keep: traceLines });
    show(one.name, { ...run, hash: run.traceHash });
  }
  for (const one of lifetime) show(one.name, await runLifetime(one, seed, { traceLines }));
  for (const one of cases) show(one.name, await runSeed(one, seed, { traceLines }));
}

function integer(text: string | undefined, otherwise: number): number {
  if (text === undefined) return otherwise;
  if (!/^\d{1,9}$/.test(text)) throw new Error(`${text} is no whole number`);
  return Number(text);
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

await main();
