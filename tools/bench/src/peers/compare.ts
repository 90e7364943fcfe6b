import type { Rows, Tables } from '../measure/publish.ts';
import { figure, machineLine, printJson, printMarkdown } from '../measure/report.ts';
import { ALONE, BATCHES, type Contender, type Job, READ, SHARED, SINGLES } from './contender.ts';
import type { Contest, Start, Turns } from './contest.ts';

export interface Pace extends Turns {
  /** How often a writer loses its connection in the kill check. */
  readonly cuts: number;
}

/** The systems that ratios refer to. */
export const SQLITE = 'Tidemark relay, SQLite';
export const POSTGRES = 'Tidemark relay, Postgres';
export const DURABLE_STREAMS = 'Durable Streams';
export const REDIS = 'Redis streams';
export const EMMETT = 'emmett';
export const FASTIFY = 'bare Fastify, stores nothing';

const JOBS = [SINGLES, SHARED, ALONE, BATCHES, READ];

/** Syncs for each event, with one writer and with 64. */
type Syncs = ReadonlyMap<Contender, readonly (number | undefined)[]>;

interface Ratio {
  /** NaN if one of the two systems has no figure. */
  readonly value: number;
  readonly isVerified: boolean;
}

/** Measures the systems, and prints all that was measured, whichever of them fail. */
export async function compare(contest: Contest, starts: readonly Start[], pace: Pace): Promise<void> {
  const machine = machineLine();
  await contest.start(starts);
  await contest.inTurns(JOBS, pace);
  const syncs = await countSyncs(contest, pace.turnMs / 3);
  await contest.finish(pace.cuts);
  judgeOurs(contest, syncs);

  console.log(`\n${machine}\nMedians of ${pace.rounds} rounds. ${listVersions(contest)}`);
  printRates(contest);
  printCosts(contest, syncs);
  printRatios(contest);
  contest.printFailures();
  const medians = contest.contenders.flatMap((one) =>
    JOBS.map((job) => [`${contest.labelOf(one)}: ${job.title}`, one.median(job)] as const),
  );
  const { value, isVerified } = ratioOf(contest, SQLITE, REDIS, SINGLES);
  printJson('peers', new Map(medians), isVerified ? value : NaN, contest.failures);
}

/** For a contest that has ended without a failure. */
export function publishedTables(contest: Contest): Tables {
  const rows: Rows = {};
  for (const one of contest.contenders.filter(({ stores }) => stores)) {
    const { lost, doubled, reordered } = contest.damageOf(one)!;
    rows[one.name] = {
      singles: one.median(SINGLES),
      shared: one.median(SHARED),
      alone: one.median(ALONE),
      batches: one.median(BATCHES),
      read: one.median(READ),
      damage: `${lost}, ${doubled}, ${reordered}`,
    };
  }
  return { peers: { note: `The other systems are ${listVersions(contest)}.`, rows } };
}

function listVersions(contest: Contest): string {
  return contest.contenders.flatMap(({ system }) => system.about ?? []).join(', ');
}

async function countSyncs(contest: Contest, ms: number): Promise<Syncs> {
  const syncs = new Map<Contender, (number | undefined)[]>();
  for (const one of contest.contenders) {
    const count = (job: Job) => contest.step(one, 'the count of syncs', () => one.syncsPerEvent(job, ms));
    syncs.set(one, [await count(ALONE), await count(SINGLES)]);
  }
  return syncs;
}

/** For a peer the same findings are only figures in a table. */
function judgeOurs(contest: Contest, syncs: Syncs): void {
  for (const one of contest.contenders.filter(({ name }) => name.startsWith('Tidemark'))) {
    if ((syncs.get(one)?.[0] ?? NaN) < 1)
      contest.fail(one.name, 'the count of syncs', 'it answered a single writer without a sync for each event');
    contest.failIfDamaged(one);
  }
}

function printRates(contest: Contest): void {
  const rowOf = (one: Contender): string[] => {
    const damage = contest.damageOf(one);
    const counts = [one.acknowledged, damage?.lost, damage?.doubled, damage?.reordered];
    const cells = counts.map((n) => n?.toLocaleString('en') ?? 'not checked');
    return [contest.labelOf(one), ...JOBS.map((job) => figure(one.median(job))), ...cells];
  };
  printMarkdown(
    ['Events a second', ...JOBS.map(({ title }) => title), 'Acknowledged', 'Lost', 'Doubled', 'Reordered'],
    contest.contenders.filter((one) => one.stores).map(rowOf),
  );
}

function printCosts(contest: Contest, syncs: Syncs): void {
  const rowOf = (one: Contender): string[] => {
    const costs = [...(syncs.get(one) ?? []), one.median(SINGLES, 'serversUs'), one.median(SINGLES, 'clientUs')];
    const rates = one.samples(SINGLES);
    const range = rates.length === 0 ? '' : `${figure(Math.min(...rates))} to ${figure(Math.max(...rates))}`;
    return [contest.labelOf(one), ...costs.map(figure), range];
  };
  const costs = ['Syncs, 1 writer', 'Syncs, 64 writers', 'Servers, µs', 'Client, µs'];
  printMarkdown(['For each event', ...costs, 'Events a second, all rounds'], contest.contenders.map(rowOf));
}

function printRatios(contest: Contest): void {
  const rate = (ours: string, theirs: string, job: Job): string[][] =>
    ratioRows(`${ours} / ${theirs}: ${job.title}`, ratioOf(contest, ours, theirs, job));
  const main = ratioOf(contest, SQLITE, FASTIFY, SINGLES, 'mainUs');
  printMarkdown(
    ['Ratio', 'Measured'],
    [
      ...JOBS.flatMap((job) => rate(SQLITE, DURABLE_STREAMS, job)),
      ...rate(SQLITE, REDIS, SINGLES),
      ...JOBS.flatMap((job) => rate(POSTGRES, EMMETT, job)),
      ...ratioRows(`${SQLITE} / bare Fastify: main-thread time, 64 writers`, main),
    ],
  );
}

function ratioOf(contest: Contest, ours: string, theirs: string, ...measured: Parameters<Contender['median']>): Ratio {
  const [a, b] = [ours, theirs].map((name) => contest.contenders.find((one) => one.name === name));
  if (a === undefined || b === undefined) return { value: NaN, isVerified: false };
  const value = a.median(...measured) / b.median(...measured);
  return { value, isVerified: contest.isVerified(a) && contest.isVerified(b) };
}

function ratioRows(title: string, { value, isVerified }: Ratio): string[][] {
  if (Number.isNaN(value)) return [];
  return [[title, `${value.toFixed(2)} x${isVerified ? '' : ' (not verified)'}`]];
}
