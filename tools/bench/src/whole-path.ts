// Events from POST to an exact total, beside a server that stores them in one synced table, with and without a total.
// The method is in docs/operating/performance.md. Linux only.
import { strict as assert } from 'node:assert';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { median } from './measure/median.ts';
import { publish, PUBLISH_HELP, PUBLISH_OPTIONS, readPublishMode } from './measure/publish.ts';
import { figure, machineLine, printJson, printMarkdown } from './measure/report.ts';
import { fillQueue, PushesBeside, timeAppend } from './whole-path/backlog.ts';
import type { Ids } from './whole-path/events.ts';
import { type DiskCost, measureLarge } from './whole-path/large.ts';
import { measurePublished, type Result, type Selection, STEADY_RATE, SYSTEMS } from './whole-path/published.ts';
import { type Figures, Singles } from './whole-path/singles.ts';
import {
  Baseline,
  type Build,
  lastRelease,
  MeteredTidemark,
  type Store,
  type System,
  thisBuild,
  Tidemark,
} from './whole-path/systems.ts';
import { type Cost, inTurns, keptBytes, type Load, printCosts } from './whole-path/turns.ts';
import { peakBytesOf } from './whole-path/usage.ts';

const HELP = `npm run bench -- whole-path [WORDS] [OPTIONS]

Words select what is run. Where no word of a group is given, all of the group are run.
  stores   embedded, postgres
  ids      random, ascending
  systems  totals (Tidemark without documents), documents, equal (a table with a total), bare (only the table)
  jobs     batches  4 writers post batches of 1,000: the first 300,000 events, and the last 300,000 of 1.5 million
           singly   64 writers post 30,000 single events
           steady   single events arrive at 200 a second: what one costs, and its time to the total; each is
                    posted alone, and with one tenant they are also sent through the client's meter
           waiting  one sender, and then four, post 300 single events and wait for the total after each
           lone     the times of an idle tenant's single event
           push     the time from a push to its document, on idle services
           backlog  the same while up to 10^6 events wait in the queue
           memory   the peak memory of the services with 200 MB of large events in the queue
           large    an event's write-ahead log and page reads in a large Postgres, of version 15 or later
Ids and systems apply to batches and singly. Steady, waiting and lone run without documents.

  --release         also runs the last release; in batches and singly with documents, and for at most 300,000 events
  --against FOLDER  also runs the built services of another checkout
  --no-rollups      also runs this build with the total alone, which shows what its rollups cost
  --no-summary      also runs this build without the total's summary
  --events NUMBER   ends the batches after so many events, with one table below 600,000; also bounds singly and backlog
  --rate NUMBER     events a second in steady, from 10 to 9999
  --tenants NUMBER  spreads the events of steady at random over so many tenants, from 1 to 9999
  --quick           very few events, to see that it works
  --profile FOLDER  the services write processor profiles there
${PUBLISH_HELP}

Examples:
  npm run bench -- whole-path embedded batches random totals equal
  npm run bench -- whole-path postgres steady --release
  npm run bench -- whole-path postgres steady --release --tenants 500 --rate 25
  npm run bench -- whole-path postgres singly --release --events 10000`;

const STORES = ['embedded', 'postgres'] as const;
const IDS = ['random', 'ascending'] as const;
const JOBS = { batches, singly, steady, waiting, lone, push, backlog, memory, large };
const BATCHES: Load = { writers: 4, batch: 1000 };
const SINGLY: Load = { writers: 64, batch: 1 };
const FULL = {
  first: 300_000,
  all: 1_500_000,
  pushes: 100,
  singly: 30_000,
  backlog: 1_000_000,
  beside: { starts: 30, leadMs: 1000, laterPushes: 6 },
  largeBytes: 200e6,
  warmUp: 6000,
  steady: { leadMs: 3000, measuredMs: 5000 },
  spread: { leadMs: 4000, measuredMs: 10_000 },
  large: { keys: 600_000, events: 500, turns: 3 },
  singlesTurns: 3,
  awaited: 300,
  lone: 11,
};
const QUICK = {
  first: 6000,
  all: 12_000,
  singly: 600,
  pushes: 3,
  backlog: 10_000,
  beside: { starts: 1, leadMs: 100, laterPushes: 2 },
  largeBytes: 2e6,
  warmUp: 600,
  steady: { leadMs: 2500, measuredMs: 2000 },
  spread: { leadMs: 2500, measuredMs: 2000 },
  large: { keys: 5000, events: 100, turns: 1 },
  singlesTurns: 1,
  awaited: 20,
  lone: 1,
};
const TURNS = 5;
/** After this time without events, a relay has given up the tenant's queue. */
const IDLE_MS = 3000;
const PUSH_PAUSE_MS_MAX = 40;
const TIME_COLUMNS = ['Pushes', 'To the document, ms: p50', 'p90', 'Longest'];
const LARGE_EVENT_BYTES = [8000, 900_000];
const LARGE_BODY_BYTES = 4e6;
/** The limit of a service in the values of the chart. */
const CHART_MIB = 1536;

const { values: flags, positionals: words } = readArguments();
const publishMode = readPublishMode('whole-path');
const selected: Selection = {
  ids: chosen(IDS),
  systems: chosen(SYSTEMS),
  events: flags.events === undefined ? undefined : Number(flags.events),
};
const sizes = flags.quick ? QUICK : FULL;
const figures = new Map<string, number>();
const ratios = new Map<string, number>();

console.log(machineLine());
const checkouts = [await thisBuild(flags.profile)];
if (flags.against !== undefined) checkouts.push({ name: 'other checkout', folder: path.resolve(flags.against) });
if (flags['no-rollups']) checkouts.push({ ...checkouts[0]!, name: 'no rollups', lacksRollups: true });
if (flags['no-summary']) checkouts.push({ ...checkouts[0]!, name: 'no summary', lacksSummary: true });
const release = flags.release ? [await lastRelease()] : [];
const builds = [...checkouts, ...release];
if (publishMode === null) {
  await runChosenJobs();
} else {
  publish(publishMode, await measurePublished(JOBS, flags.quick === true));
}

async function runChosenJobs(): Promise<void> {
  for (const store of chosen(STORES))
    for (const job of chosen(Object.keys(JOBS) as (keyof typeof JOBS)[])) await JOBS[job](store);
  const ratioRows = [...ratios].map(([name, ratio]) => [name, `${ratio.toFixed(2)} x`]);
  if (ratioRows.length > 0) printMarkdown(['Ratio', 'Measured'], ratioRows);
  printJson('whole-path', new Map([...figures, ...ratios]), [...ratios.values()][0] ?? 1);
}

function readArguments() {
  const [flag, text] = [{ type: 'boolean' }, { type: 'string' }] as const;
  const options = {
    release: flag,
    'no-rollups': flag,
    'no-summary': flag,
    quick: flag,
    help: flag,
    events: text,
    rate: text,
    tenants: text,
    profile: text,
    against: text,
  };
  try {
    const parsed = parseArgs({ options: { ...options, ...PUBLISH_OPTIONS }, allowPositionals: true });
    const unknown = parsed.positionals.find(
      (word) => ![...STORES, ...IDS, ...SYSTEMS, ...Object.keys(JOBS)].includes(word),
    );
    if (unknown !== undefined) throw new Error(`${unknown} is none of the words below.`);
    if (!/^[1-9]\d*000$/.test(parsed.values.events ?? '1000')) throw new Error('--events takes a multiple of 1000.');
    if (!/^[1-9]\d{1,3}$/.test(parsed.values.rate ?? '10')) throw new Error('--rate takes a number from 10 to 9999.');
    if (!/^[1-9]\d{0,3}$/.test(parsed.values.tenants ?? '1'))
      throw new Error('--tenants takes a number from 1 to 9999.');
    if (!parsed.values.help) return parsed;
    console.log(HELP);
    process.exit(0);
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${HELP}`);
    process.exit(2);
  }
}

function chosen<Name extends string>(names: readonly Name[]): readonly Name[] {
  const named = names.filter((name) => words.includes(name));
  return named.length > 0 ? named : names;
}

/** Returns the results of the last events. */
async function batches(store: Store, selection: Selection = selected): Promise<Result[]> {
  const all = selection.events ?? sizes.all;
  const first = all < 2 * sizes.first ? all : sizes.first;
  const turn = Math.ceil(first / TURNS);
  return withSystems(store, selection, async (systems, ids) => {
    const title = (events: number) => `${store}, batches, ${ids} ids, to ${figure(events)} events`;
    const early = await inTurns(systems, BATCHES, first, turn);
    const earlyResults = await report(title(first), early);
    if (all === first) return earlyResults;
    const growing = early.filter(({ system }) => system.name !== release[0]?.name);
    const grow = (events: number, each: number) =>
      inTurns(
        growing.map(({ system }) => system),
        BATCHES,
        events,
        each,
      );
    await grow(all - 2 * first, first);
    const late = await grow(first, turn);
    const lateResults = await report(title(all), late);
    for (const [nth, { system, processorUs }] of late.entries())
      ratios.set(`${title(all)}: ${system.name}, processor / at first`, processorUs / growing[nth]!.processorUs);
    return lateResults;
  });
}

async function singly(store: Store, selection: Selection = selected): Promise<Result[]> {
  const events = Math.min(sizes.singly, selection.events ?? Infinity);
  const turn = events / TURNS;
  return withSystems(store, selection, async (systems, ids) => {
    await inTurns(systems, SINGLY, turn, turn);
    return report(`${store}, singly, ${ids} ids`, await inTurns(systems, SINGLY, events, turn));
  });
}

async function steady(
  store: Store,
  rate = Number(flags.rate ?? STEADY_RATE),
  hasBaselines = true,
  tenants = Number(flags.tenants ?? 1),
): Promise<Figures[]> {
  const isSpread = tenants > 1;
  const load = { ...(isSpread ? sizes.spread : sizes.steady), rate };
  const title = `${store}, one of ${rate} events a second${isSpread ? ` from ${tenants} tenants` : ''}`;
  // Spread events share little work, so fewer of them warm the services up, and 64 writers would overload them.
  const warmUp = isSpread ? tenants + sizes.warmUp / 10 : sizes.warmUp;
  const ofBuilds = withoutDocuments(store, tenants);
  const systems = hasBaselines ? [...ofBuilds, new Baseline(store, 'random', true)] : ofBuilds.slice(0, 1);
  if (hasBaselines && !isSpread) systems.push(new MeteredTidemark(builds[0]!, store));
  const columns: Figures[] = [];
  await withSingles(systems, async (all) => {
    await inTurns(systems, isSpread ? { ...SINGLY, writers: 2 } : SINGLY, warmUp, warmUp);
    const turns = all.map((): Figures[] => []);
    for (let turn = 1; turn <= sizes.singlesTurns; turn++) {
      console.error(`Turn ${turn} of ${sizes.singlesTurns} at ${load.rate} events a second`);
      for (const [nth, singles] of all.entries()) turns[nth]!.push(await singles.steadyTurn(load));
    }
    for (const [nth, { system, times }] of all.entries()) {
      const syncs = store === 'embedded' ? await new Singles(system).tracedTurn(load) : [];
      columns.push(new Map([...mediansOf(turns[nth]!), ...syncs, ...times]));
    }
    reportSingles(title, systems, columns);
    printTurns(systems, turns);
  });
  return columns;
}

/** Each number of senders gets new services, as an integration test does. */
async function waiting(store: Store): Promise<void> {
  for (const senders of [1, 4]) {
    const systems = withoutDocuments(store);
    await withSingles(systems, async (all) => {
      const columns: Figures[] = [];
      for (const singles of all) {
        const ms = await singles.waitingTurn({ senders, events: sizes.awaited, pauseMs: 0 });
        columns.push(new Map([[`The first ${sizes.awaited} events, ms`, ms], ...singles.times]));
      }
      reportSingles(`${store}, waiting senders: ${senders}`, systems, columns);
    });
  }
}

async function lone(store: Store): Promise<void> {
  const systems = withoutDocuments(store);
  const load = { senders: 1, events: 1, pauseMs: IDLE_MS / systems.length };
  await withSingles(systems, async (all) => {
    for (const system of systems) await new Singles(system).waitingTurn({ ...load, events: 20, pauseMs: 0 });
    await sleep(IDLE_MS);
    for (let turn = 0; turn < sizes.lone; turn++) for (const singles of all) await singles.waitingTurn(load);
    const columns = all.map(({ times }) => times);
    reportSingles(`${store}, a lone event`, systems, columns);
  });
}

/** Returns the costs of this build. */
async function large(store: Store): Promise<Record<string, DiskCost>> {
  if (store !== 'postgres') {
    console.error('The job large runs only on Postgres.');
    return {};
  }
  const results: Record<string, DiskCost>[] = [];
  for (const build of builds) {
    const system = new Tidemark(build, store);
    await whileRunning([system], async () => {
      const costs = await measureLarge(system, sizes.large);
      results.push(costs);
      const rows: string[][] = [];
      for (const [name, { walBytes, pagesRead }] of Object.entries(costs)) {
        figures.set(`${name}: write-ahead log, bytes: ${build.name}`, walBytes);
        figures.set(`${name}: pages read: ${build.name}`, pagesRead);
        rows.push([name, figure(walBytes), figure(pagesRead)]);
      }
      printMarkdown([`${build.name}, one event`, 'Write-ahead log, bytes', 'Pages read'], rows);
    });
  }
  return results[0]!;
}

function withoutDocuments(store: Store, tenants = 1): System[] {
  return builds.map((build) => new Tidemark(build, store, 'random', false, tenants));
}

function withSingles(systems: readonly System[], measure: (all: readonly Singles[]) => Promise<void>): Promise<void> {
  return whileRunning(systems, async () => {
    await measure(systems.map((system) => new Singles(system)));
    await Promise.all(systems.map((system) => system.verify()));
  });
}

function mediansOf(turns: readonly Figures[]): Figures {
  return new Map([...turns[0]!.keys()].map((name) => [name, median(turns.map((turn) => turn.get(name)!))]));
}

/** Prints the figures of each turn, which show the noise. */
function printTurns(systems: readonly System[], turns: readonly (readonly Figures[])[]): void {
  const names = [...turns[0]![0]!.keys()].filter((name) => !name.startsWith('-'));
  const rows = names.map((name) => [name, ...turns.map((own) => own.map((turn) => figure(turn.get(name))).join(' '))]);
  printMarkdown(['By turn', ...systems.map(({ name }) => name)], rows);
}

/** Prints a column for each system, with the rows that the first has. */
function reportSingles(title: string, systems: readonly System[], columns: readonly Figures[]): void {
  const rows: string[][] = [];
  for (const [row, ours] of columns[0]!) {
    const values = columns.map((column) => column.get(row));
    rows.push([row, ...values.map(figure)]);
    for (const [nth, { name }] of systems.entries()) {
      const value = values[nth];
      if (!value || row.startsWith('-')) continue;
      figures.set(`${title}: ${row}: ${name}`, value);
      if (nth > 0) ratios.set(`${title}: ${row} / ${name}`, ours / value);
    }
  }
  printMarkdown([title, ...systems.map(({ name }) => name)], rows);
}

/** Measures the chosen systems, on new stores for each kind of ids. */
async function withSystems(
  store: Store,
  selection: Selection,
  measure: (systems: readonly System[], ids: Ids) => Promise<Result[]>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const ids of selection.ids) {
    const systems: System[] = selection.systems.flatMap((name): System[] =>
      name === 'equal' || name === 'bare'
        ? [new Baseline(store, ids, name === 'equal')]
        : checkouts.map((build) => new Tidemark(build, store, ids, name === 'documents')),
    );
    systems.push(...release.map((build) => new Tidemark(build, store, ids)));
    await whileRunning(systems, async () => {
      results.push(...(await measure(systems, ids)));
      await Promise.all(systems.map((system) => system.verify()));
    });
  }
  return results;
}

async function whileRunning(systems: readonly System[], work: () => Promise<void>): Promise<void> {
  try {
    for (const system of systems) await system.start();
    await work();
  } finally {
    for (const system of systems) await system.stop();
  }
}

async function report(title: string, costs: readonly Cost[]): Promise<Result[]> {
  const kept = await Promise.all(costs.map(({ system }) => keptBytes(system)));
  printCosts(title, costs, kept);
  const others = costs.filter(({ system }) => !system.name.startsWith(builds[0]!.name));
  for (const [nth, cost] of costs.entries()) {
    const name = `${title}: ${cost.system.name}`;
    figures.set(name, cost.rate);
    if (others.includes(cost)) continue;
    for (const other of others) ratios.set(`${name}, rate / ${other.system.name}`, cost.rateOver(other));
    ratios.set(`${name}, bytes kept / sent`, kept[nth]! / cost.system.events.bytes);
  }
  return costs.map((cost, nth) => ({ cost, keptBytes: kept[nth]! / cost.system.events.count }));
}

/** The builds take turns with each push. The first half is a warm-up. */
async function push(store: Store): Promise<void> {
  const systems = builds.map((build) => new Tidemark(build, store));
  const times = builds.map((): number[] => []);
  await whileRunning(systems, async () => {
    for (let seq = 1; seq <= 2 * sizes.pushes; seq++)
      for (const [nth, system] of systems.entries()) {
        await sleep(Math.random() * PUSH_PAUSE_MS_MAX);
        times[nth]!.push(await timeAppend(system, seq));
      }
  });
  const title = `${store}, single pushes`;
  const rows = builds.map((build, nth) => [build.name, ...timeCells(title, build, times[nth]!.slice(sizes.pushes))]);
  printMarkdown([title, ...TIME_COLUMNS], rows);
}

/** The builds take turns, in alternating order. Only one drains its queue at a time, which keeps the machine busy. */
async function backlog(store: Store): Promise<void> {
  const events = Math.min(sizes.backlog, selected.events ?? Infinity);
  const title = `${store}, pushes beside ${figure(events)} events`;
  const { starts, leadMs, laterPushes } = sizes.beside;
  const systems = builds.map((build) => new Tidemark(build, store));
  const all = systems.map((system) => new PushesBeside(system, BATCHES, events));
  try {
    for (const system of systems) await fillQueue(system, BATCHES, events);
    for (let start = 0; start < starts; start++) {
      console.error(`Start ${start + 1} of ${starts} on ${store}`);
      for (const pushes of start % 2 === 0 ? all : all.toReversed()) await pushes.turn(leadMs, laterPushes);
    }
  } finally {
    for (const system of systems) await system.stop();
  }
  const rows: string[][] = [];
  for (const [nth, build] of builds.entries())
    for (const [series, times] of Object.entries(all[nth]!.times))
      rows.push([`${build.name}, ${series} pushes`, ...timeCells(`${title}, ${series} pushes`, build, times)]);
  printMarkdown([title, ...TIME_COLUMNS], rows);
}

function timeCells(title: string, build: Build, times: readonly number[]): string[] {
  const sorted = times.toSorted((a, b) => a - b);
  const cells = [50, 90].map((p) => noteTime(`${title}, p${p}`, build, sorted[Math.floor((p * sorted.length) / 100)]!));
  return [String(sorted.length), ...cells, figure(sorted.at(-1))];
}

function noteTime(title: string, build: Build, ms: number): string {
  const ours = figures.get(`${title}: ${builds[0]!.name}`);
  if (ours !== undefined) ratios.set(`${title}: time / ${build.name}`, ours / ms);
  figures.set(`${title}: ${build.name}`, ms);
  return figure(ms);
}

async function memory(store: Store): Promise<void> {
  const apps = ['ingest', 'relay', 'fold-worker'];
  const rows: string[][] = [];
  for (const bytes of LARGE_EVENT_BYTES) {
    const system = new Tidemark(builds[0]!, store);
    try {
      const load = { ...BATCHES, batch: Math.floor(LARGE_BODY_BYTES / bytes), bytes };
      await fillQueue(system, load, Math.ceil(sizes.largeBytes / bytes));
      await system.start(['fold-worker', 'relay']);
      await system.finish();
      const peaks = apps.map((app) => peakBytesOf(system.servers.get(app)!) / 2 ** 20);
      rows.push([`${figure(system.events.count)} events of ${figure(bytes / 1000)} KB`, ...peaks.map(figure)]);
      assert.ok(Math.max(...peaks) < CHART_MIB, `${peaks.join(', ')} MiB: the chart allows ${CHART_MIB}`);
      await system.verify();
    } finally {
      await system.stop();
    }
  }
  printMarkdown([`${store}, peak memory with a backlog, MiB`, ...apps], rows);
}
