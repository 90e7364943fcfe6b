// Queries over HTTP on the README's total with its rollups, beside the last release and beside GROUP BY on an indexed
// table of the events. Linux only.
//   node tools/bench/src/queries.ts [--quick] [--rounds N] [sqlite] [postgres] [daily] [busy] [monthly] [year]
//   node tools/bench/src/queries.ts --publish
//
// The first query after a start takes longer, until its code is compiled. With the default of three rounds, the ratio
// of a small query can be off by half. Repeat a doubtful one with --rounds 15.
//
// The chart is compared with an index on the day, and the other rows with one on the customer.
import { strict as assert } from 'node:assert';
import { parseArgs } from 'node:util';
import type { Server } from '@tidemark/tools-services';
import { Connection } from './http/connection.ts';
import { median } from './measure/median.ts';
import { publish, PUBLISH_OPTIONS, readPublishMode, type Row } from './measure/publish.ts';
import { readmeTotal } from './measure/readme-total.ts';
import { figure, machineLine, printJson, printMarkdown } from './measure/report.ts';
import { type PlainTable, createPlainTable } from './queries/plain-table.ts';
import { type Calls, STREAM, Site, type Store, createCalls, customerOf, listTimes, loadCalls } from './queries/site.ts';
import { type Build, lastRelease, thisBuild } from './whole-path/systems.ts';
import { usageOf } from './whole-path/usage.ts';

interface Shape {
  readonly customers: number;
  /** Each customer has events on each of these. */
  readonly days: readonly string[];
  readonly eventsPerDay: number;
  readonly questions: readonly Question[];
}

interface Question {
  readonly name: string;
  readonly from: string;
  readonly to: string;
  readonly selects: 'top ten' | 'everyone' | 'one customer' | 'days';
}

interface ResultRow {
  readonly customer?: string;
  readonly time?: string;
  readonly count: number;
  readonly sum: { readonly price: number };
}

interface Worker {
  readonly server: Server;
  /** Its Postgres, if it has one. */
  readonly database: readonly Server[];
}

/** What answers a question, and the servers whose CPU time that takes. */
interface Contender {
  readonly servers: readonly Server[];
  /** Whether the work of this process counts. It does for SQL, but not for a client of HTTP. */
  readonly isInProcess: boolean;
  run(): Promise<unknown>;
}

/** The median CPU times of one query, with that of the database. */
type Times = Record<'current' | 'released' | 'sql', number>;

interface Measurement {
  readonly times: Times;
  /** The `groups_read` of each build. */
  readonly groups: Record<'current' | 'released', number>;
}

const STORES = ['sqlite', 'postgres'] as const;
const SHAPES = ['daily', 'busy', 'monthly', 'year'] as const;
const publishMode = readPublishMode('queries');
const { values: flags, positionals: words } = parseArgs({
  options: { quick: { type: 'boolean' }, rounds: { type: 'string' }, ...PUBLISH_OPTIONS },
  allowPositionals: true,
});
const ROUNDS = Number(flags.rounds ?? (flags.quick ? 1 : 3));
assert(Number.isInteger(ROUNDS) && ROUNDS > 0, '--rounds takes a whole number above 0');
/** A turn repeats its query for this long, because the kernel reports a server's CPU time in steps of 10 ms. */
const TURN_MS = 400;
/** The CPU time that a fold-worker spends on a query before it is measured, so that its code is compiled. */
const WARM_UP_US = flags.quick ? 200_000 : 2_500_000;

const MARCH = { from: '2026-03-01', to: '2026-04-01' };
const BILLING_CYCLE = { from: '2026-02-28', to: '2026-03-28' };
const TOP_TEN: Question = { name: "a month's top ten", ...MARCH, selects: 'top ten' };
const EVERYONE: Question = { name: "every customer's month", ...MARCH, selects: 'everyone' };
const ONE_MONTH: Question = { name: "one customer's month", ...MARCH, selects: 'one customer' };
const TOP_TEN_OF_CYCLE: Question = { name: 'the top ten, 28th to 28th', ...BILLING_CYCLE, selects: 'top ten' };
const TOP_TEN_OF_30_DAYS: Question = {
  name: 'the top ten of the last 30 days',
  from: '2026-02-28',
  to: '2026-03-30',
  selects: 'top ten',
};
const ONE_CYCLE: Question = { name: 'one customer, 28th to 28th', ...BILLING_CYCLE, selects: 'one customer' };
const CHART: Question = { name: 'a chart by day, 28th to 28th', ...BILLING_CYCLE, selects: 'days' };
const TOP_TEN_OF_YEAR: Question = {
  name: 'the top ten, a year from the 17th',
  from: '2025-03-17',
  to: '2026-03-17',
  selects: 'top ten',
};
const CUSTOMER = customerOf(7);

function describeShape(name: (typeof SHAPES)[number], store: Store): Shape {
  const days = listTimes('2026-02-28T12:00:00Z', 32, 24);
  const scaled = (customers: number): number => (flags.quick ? customers / 10 : customers);
  const customers = scaled(store === 'sqlite' ? 10_000 : 3000);
  const questions = [TOP_TEN, EVERYONE, ONE_MONTH, CHART, TOP_TEN_OF_CYCLE, TOP_TEN_OF_30_DAYS, ONE_CYCLE];
  switch (name) {
    case 'daily':
      return { customers, days, eventsPerDay: 1, questions };
    case 'busy':
      return { customers: scaled(100), days, eventsPerDay: 100, questions: [TOP_TEN, ONE_MONTH, TOP_TEN_OF_CYCLE] };
    case 'monthly':
      // A rollup saves nothing here.
      return { customers, days: days.slice(1, 2), eventsPerDay: 1, questions: [TOP_TEN] };
    case 'year': {
      const year = listTimes('2025-03-17T12:00:00Z', 366, 24);
      return { customers: scaled(300), days: year, eventsPerDay: 1, questions: [TOP_TEN_OF_YEAR] };
    }
  }
}

/** Each build reads the groups that it has folded itself, because their stored forms may differ. */
async function measureShape(store: Store, shape: Shape): Promise<Measurement[]> {
  const [site, releasedSite] = [new Site(), new Site()];
  try {
    const calls = createCalls(shape.days, shape.customers, shape.eventsPerDay);
    const current = await startWorker(site, store, build, calls);
    const released = await startWorker(releasedSite, store, release, calls);
    const table = await createPlainTable(site, calls);
    const measurements: Measurement[] = [];
    for (const question of shape.questions) measurements.push(await compare({ current, released }, table, question));
    await table.close();
    return measurements;
  } finally {
    await Promise.all([site.stop(), releasedSite.stop()]);
  }
}

async function startWorker(site: Site, store: Store, of: Build, calls: Calls): Promise<Worker> {
  await site.start(store, readmeTotal('time', 'price'));
  const relay = await site.startService(of, 'relay');
  const loader = await site.startService(of, 'fold-worker');
  await loadCalls(relay, loader, calls);
  await Promise.all([relay.stop(), loader.stop()]);
  // The process that has folded the events has a larger heap, so a new one is measured.
  return { server: await site.startService(of, 'fold-worker'), database: site.postgres ? [site.postgres] : [] };
}

/** Measures the three in turns, and checks every response against SQL. */
async function compare(
  workers: Record<'current' | 'released', Worker>,
  table: PlainTable,
  question: Question,
): Promise<Measurement> {
  const sql = writeSql(question);
  // Each question gets the index that suits it.
  if (question.selects === 'days') await table.sql('CREATE INDEX by_day ON events (day, cents)');
  const expected = await table.sql(sql);
  const groups = { current: 0, released: 0 };
  const measureWorker = async (name: keyof typeof workers): Promise<number> => {
    const { server: worker, database } = workers[name];
    const connection = await Connection.open(worker.endpoint);
    const url = writeUrl(question);
    const responses = new Set<string>();
    const run = async () => responses.add((await connection.get(url)).body.toString());
    const ms = await measureTurn({ servers: [worker, ...database], isInProcess: false, run });
    connection.close();
    for (const text of responses) groups[name] = check(text, expected);
    return ms;
  };
  for (const name of ['current', 'released'] as const) {
    const warmAtUs = usageOf(workers[name].server).processorUs + WARM_UP_US;
    while (usageOf(workers[name].server).processorUs < warmAtUs) await measureWorker(name);
  }
  const rounds: Times[] = [];
  for (let round = 0; round < ROUNDS; round++)
    rounds.push({
      current: await measureWorker('current'),
      released: await measureWorker('released'),
      sql: await measureTurn({ servers: workers.current.database, isInProcess: true, run: () => table.sql(sql) }),
    });
  await table.sql('DROP INDEX IF EXISTS by_day');
  const medianOf = (name: keyof Times): number => median(rounds.map((round) => round[name]));
  return { times: { current: medianOf('current'), released: medianOf('released'), sql: medianOf('sql') }, groups };
}

function writeSql({ from, to, selects }: Question): string {
  const customer = selects === 'one customer' ? `AND customer = '${CUSTOMER}'` : '';
  const order = selects === 'top ten' ? '3 DESC, 1 LIMIT 10' : '1';
  const where = `day >= '${from}' AND day < '${to}' ${customer}`;
  const key = selects === 'days' ? 'day' : 'customer';
  return `SELECT ${key}, count(*), sum(cents) FROM events WHERE ${where} GROUP BY 1 ORDER BY ${order}`;
}

function writeUrl({ from, to, selects }: Question): string {
  const parameters = new URLSearchParams({
    from,
    to,
    ...(selects === 'days' ? { window: 'day' } : { by: 'customer' }),
    ...(selects === 'top ten' && { order: '-sum.price', limit: '10' }),
    ...(selects === 'one customer' && { where: JSON.stringify({ customer: CUSTOMER }) }),
  });
  return `/v1/streams/${STREAM}/totals/usage?${parameters}`;
}

/** Returns the milliseconds of CPU for one run. */
async function measureTurn({ servers, isInProcess, run }: Contender): Promise<number> {
  const readServersUs = (): number => servers.reduce((sum, server) => sum + usageOf(server).processorUs, 0);
  const serversStartUs = readServersUs();
  const start = process.cpuUsage();
  const endMs = performance.now() + TURN_MS;
  let count = 0;
  do {
    await run();
    count++;
  } while (performance.now() < endMs);
  const { user, system } = process.cpuUsage(start);
  return (readServersUs() - serversStartUs + (isInProcess ? user + system : 0)) / 1000 / count;
}

/** Throws unless the response has the expected rows. Returns how many groups its query read. */
function check(text: string, expected: readonly unknown[][]): number {
  const { rows, groups_read: groupsRead } = JSON.parse(text) as { rows?: ResultRow[]; groups_read: number };
  assert.ok(rows?.length, text);
  assert.deepEqual(
    rows.map(({ customer, time, count, sum }) =>
      [customer ?? time?.slice(0, 10), count, Math.round(100 * sum.price)].join(),
    ),
    expected.map((row) => row.join()),
  );
  return groupsRead;
}

function publishedRow({ name, from, to }: Question, store: Store, shape: Shape, { current, sql }: Times): Row {
  return {
    query: name,
    store: store === 'sqlite' ? 'SQLite' : 'Postgres',
    customers: shape.customers,
    // A string, because the pages would round 365.
    daysRead: String(shape.days.filter((day) => day >= from && day < to).length),
    events: shape.eventsPerDay,
    cpuMs: current,
    ofSql: current / sql,
  };
}

function chosen<Name extends string>(names: readonly Name[]): readonly Name[] {
  const named = names.filter((name) => words.includes(name));
  return named.length > 0 ? named : names;
}

const WORDS: readonly string[] = [...STORES, ...SHAPES];
for (const word of words) assert(WORDS.includes(word), `unknown word ${word}; choose from ${WORDS.join(', ')}`);
console.log(machineLine());
const build = await thisBuild();
const release = await lastRelease();
const results: (Measurement & { name: string; row: Row })[] = [];
for (const store of chosen(STORES))
  for (const shapeName of chosen(SHAPES)) {
    console.log(`measuring ${store}, ${shapeName}`);
    const shape = describeShape(shapeName, store);
    for (const [nth, { times, groups }] of (await measureShape(store, shape)).entries()) {
      const question = shape.questions[nth]!;
      const name = `${question.name}, ${store}, ${shapeName}`;
      results.push({ name, times, groups, row: publishedRow(question, store, shape, times) });
    }
  }
printMarkdown(
  ['Query, store, shape', 'CPU, ms', 'Last release', 'Ratio', 'GROUP BY', 'Ratio', 'Groups read', 'Last release'],
  results.map(({ name, times: { current, released, sql }, groups }) => [
    name,
    ...[current, released, current / released, sql, current / sql].map(figure),
    ...[groups.current, groups.released].map((count) => count.toLocaleString('en')),
  ]),
);
const { current, released } = results[0]!.times;
printJson('queries', new Map(results.map(({ name, times }) => [name, times.current])), current / released);
if (publishMode !== null) {
  const byQuery = [...Map.groupBy(results, ({ row }) => row['query']).values()].flat();
  publish(publishMode, { queries: { rows: Object.fromEntries(byQuery.map(({ name, row }) => [name, row])) } });
}
