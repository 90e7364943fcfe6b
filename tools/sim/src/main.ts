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

const help = `Runs the relay's DynamoDB store, with its cuts and restores, on a simulated DynamoDB that promises what AWS documents and no more, ingest on stores that lose calls and answers, fold workers on a simulated DynamoDB Streams, and webhooks, consumers and relays in a split that are killed and paused.

usage: npm run sim -- [--seeds N] [--seed S] [--case NAME]... [--schedules N] [--trace LINES] [--path CHOICES]

  --seeds N       seeds of each random case (default 20)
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

Small cases, every schedule:
${column(small)}
`;

interface Totals {
  schedules: number;
  readonly failures: Failure[];
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      help: { type: 'boolean', short: 'h' },
      seeds: { type: 'string' },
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
  await exploreAll(chosen.small, integer(values.schedules, 20_000), totals);
  const count = integer(values.seeds, values.seed === undefined ? 20 : 1);
  await seedAll(chosen.random, from, count, totals);
  await runAll(chosen.lifetime, from, count, totals, (one, seeds, onRun) => runLifetimeSeeds([one], seeds, onRun));
  await runAll(chosen.ingest, from, count, totals, (one, seeds, onRun) => runIngestSeeds(one, seeds, { onRun }));
  await foldAll(chosen.fold, from, count, totals);
  await runAll(chosen.consumers, from, count, totals, runConsumerSeeds);
  await runAll(chosen.partitions, from, count, totals, runPartitionSeeds);
  for (const { what, replay: command } of totals.failures.slice(0, 50)) say(`VIOLATION ${what}\n  ${command}`);
  say(`${totals.schedules} schedules and runs, ${totals.failures.length} violations`);
  process.exitCode = totals.failures.length === 0 ? 0 : 1;
}

function asked(names: readonly string[] | undefined) {
  if (names === undefined) return ({ name }: { readonly name: string }) => !broken.has(name);
  const exact = new Set(
    [...small, ...random, ...LIFETIME_CASES, ...INGEST_CASES, ...FOLD_CASES, ...CONSUMER_CASES, ...PARTITION_CASES].map(
      ({ name }) => name,
    ),
  );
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

async function seedAll(cases: readonly RandomCase[], from: number, count: number, totals: Totals): Promise<void> {
  const seeds = Array.from({ length: count }, (_, i) => from + i);
  for (const one of cases) {
    let runs = 0;
    const result = await runSeeds([one], seeds, {
      onRun: () => {
        if (++runs % 50 === 0) say(`${one.name.padEnd(22)} ${runs} of ${count} seeds`);
      },
    });
    totals.schedules += result.runs;
    totals.failures.push(...result.failures);
    const injected = Object.entries(result.anomalies).map(([name, n]) => `${name} ${n}`);
    say(
      `${one.name.padEnd(22)} ${result.runs} seeds, ${result.steps} events, ${result.ops} ops, ${result.failures.length} violations`,
    );
    say(`${' '.repeat(22)} ${injected.join(', ')}`);
  }
}

interface SeedsResult {
  readonly runs: number;
  readonly events: number;
  readonly anomalies: object;
  readonly failures: readonly Failure[];
}

async function runAll<Case extends { readonly name: string }>(
  cases: readonly Case[],
  from: number,
  count: number,
  totals: Totals,
  run: (one: Case, seeds: readonly number[], onRun: () => void) => Promise<SeedsResult>,
): Promise<void> {
  const seeds = Array.from({ length: count }, (_, i) => from + i);
  for (const one of cases) {
    let runs = 0;
    const onRun = () => {
      if (++runs % 50 === 0) say(`${one.name.padEnd(22)} ${runs} of ${count} seeds`);
    };
    const result = await run(one, seeds, onRun);
    totals.schedules += result.runs;
    totals.failures.push(...result.failures);
    const injected = Object.entries(result.anomalies).map(([name, n]) => `${name} ${n}`);
    say(`${one.name.padEnd(22)} ${result.runs} seeds, ${result.events} events, ${result.failures.length} violations`);
    say(`${' '.repeat(22)} ${injected.join(', ')}`);
  }
}

async function foldAll(cases: readonly FoldCase[], from: number, count: number, totals: Totals): Promise<void> {
  const seeds = Array.from({ length: count }, (_, i) => from + i);
  for (const one of cases) {
    let runs = 0;
    const onRun = () => {
      if (++runs % 50 === 0) say(`${one.name.padEnd(22)} ${runs} of ${count} seeds`);
    };
    const { failures, ...result } = await runFoldSeeds(one, seeds, { twice: true, onRun });
    totals.schedules += result.runs;
    totals.failures.push(...failures);
    const injected = Object.entries(result.anomalies).map(([name, n]) => `${name} ${n}`);
    say(
      `${one.name.padEnd(22)} ${result.runs} seeds, twice, ${result.events} events, ${result.ops} ops, ${failures.length} violations`,
    );
    say(`${' '.repeat(22)} ${injected.join(', ')}`);
  }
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
}

async function showSeed(
  { random: cases, lifetime, ingest, fold, consumers, partitions }: Chosen,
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
