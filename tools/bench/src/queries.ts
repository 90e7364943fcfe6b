// Queries over a total, beside the last release and beside GROUP BY on an indexed table of the events.
//   node tools/bench/src/queries.ts [--quick] [sqlite] [postgres]
//   node tools/bench/src/queries.ts --publish
import { strict as assert } from 'node:assert';
import { realpathSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { LAST_RELEASE, OwnFolder, checkOutRelease, startServices } from '@tidemark/tools-services';
import type { QueryParameters } from '@tidemark/wire';
import { sleeper } from './fold/world.ts';
import { median } from './measure/median.ts';
import { publish, PUBLISH_OPTIONS, readPublishMode, type Row } from './measure/publish.ts';
import { figure, machineLine, printJson, printMarkdown } from './measure/report.ts';
import { type Shape, type Site, createSite, customerOf } from './queries/site.ts';
import { type Store, createPostgresStore, createSqliteStore, loadBuild } from './queries/stores.ts';

interface Question {
  readonly name: string;
  readonly parameters: QueryParameters;
  readonly sql: string;
}

/** The median CPU time of one query, with that of the database. */
interface Result {
  readonly name: string;
  readonly ms: number;
  readonly releasedMs: number;
  readonly sqlMs: number;
}

const STORES = ['sqlite', 'postgres'];
const publishMode = readPublishMode('queries');
const { values: flags, positionals } = parseArgs({
  options: { quick: { type: 'boolean' }, ...PUBLISH_OPTIONS },
  allowPositionals: true,
});
const ROUNDS = flags.quick ? 1 : 3;
/** A turn repeats its query for this long, because the kernel reports a server's CPU time in steps of 10 ms. */
const TURN_MS = 250;

const JANUARY_TO_OCTOBER = Array.from({ length: 304 }, (_, nth) =>
  new Date(Date.UTC(2026, 0, 1 + nth)).toISOString().slice(0, 10),
);
const isInMarch = (day: string): boolean => day.startsWith('2026-03');
/**
 * Every day of March, which the queries for a month read, and every fourth day of nine other months. With these 100
 * days, 10,000 customers have the most groups and the most monthly rows that a query allows.
 */
const DAYS = [
  ...JANUARY_TO_OCTOBER.filter(isInMarch),
  ...JANUARY_TO_OCTOBER.filter((day) => !isInMarch(day)).filter((_, nth) => nth % 4 === 0),
].sort();
const MARCH = { from: '2026-03-01', to: '2026-04-01', by: 'customer' };
const SELECT = 'SELECT customer, count(*), sum(units) FROM events';
const IN_MARCH = `${SELECT} WHERE day >= '${MARCH.from}' AND day < '${MARCH.to}'`;
const oneMonth = (customer: string): Question => ({
  name: "one customer's month",
  parameters: { ...MARCH, where: JSON.stringify({ customer }) },
  sql: `${IN_MARCH} AND customer = '${customer}' GROUP BY 1`,
});
const TOP_TEN: Question = {
  name: "a month's top ten",
  parameters: { ...MARCH, order: '-sum.units', limit: '10' },
  sql: `${IN_MARCH} GROUP BY 1 ORDER BY 3 DESC, 1 LIMIT 10`,
};
const LARGEST: Question = {
  name: "every customer's months",
  parameters: { by: 'customer', window: 'month' },
  sql: `${SELECT} GROUP BY substr(day, 1, 7), 1 ORDER BY substr(day, 1, 7), 1`,
};

function listShapes(store: string): Record<string, Shape> {
  const customersMax = store === 'sqlite' ? 10_000 : 1000;
  return {
    small: { customers: 100, days: DAYS, eventsPerGroup: 1 },
    large: { customers: flags.quick ? 200 : customersMax, days: DAYS, eventsPerGroup: 1 },
    busy: { customers: 10, days: DAYS, eventsPerGroup: flags.quick ? 10 : 1000 },
    // There is nothing to skip here.
    young: { customers: 10_000, days: [MARCH.from], eventsPerGroup: 1 },
  };
}

/** Measures the three in turns, and checks every response against SQL. */
async function compare(site: Site, title: string, question: Question, rounds = ROUNDS): Promise<Result> {
  const { store, current, released } = site;
  const expected = await store.sql(question.sql);
  const times: Record<'current' | 'released' | 'sql', number[]> = { current: [], released: [], sql: [] };
  for (let round = 0; round < rounds; round++) {
    const responses = new Set<string>();
    times.current.push(await measureTurn(store, async () => responses.add(await current.query(question.parameters))));
    times.released.push(await measureTurn(store, async () => responses.add(await released.query(question.parameters))));
    times.sql.push(await measureTurn(store, () => store.sql(question.sql)));
    for (const text of responses) check(text, expected);
  }
  const name = `${question.name}, ${title}`;
  return { name, ms: median(times.current), releasedMs: median(times.released), sqlMs: median(times.sql) };
}

async function measureTurn(store: Store, query: () => Promise<unknown>): Promise<number> {
  const serverStartMs = store.serverCpuMs();
  const start = process.cpuUsage();
  const endMs = performance.now() + TURN_MS;
  let count = 0;
  do {
    await query();
    count++;
  } while (performance.now() < endMs);
  const { user, system } = process.cpuUsage(start);
  return ((user + system) / 1000 + store.serverCpuMs() - serverStartMs) / count;
}

function check(text: string, expected: readonly unknown[][]): void {
  const { rows } = JSON.parse(text) as { rows: { customer: string; count: number; sum: { units: number } }[] };
  assert.notEqual(rows.length, 0);
  assert.deepEqual(
    rows.map(({ customer, count, sum }) => [customer, count, sum.units].join()),
    expected.map((row) => row.join()),
  );
}

/** Runs the largest query while single events are folded and small queries are answered. */
async function reportWaits({ store, current }: Site): Promise<void> {
  const waits: number[] = [];
  let isDone = false;
  const running = current.query(LARGEST.parameters).finally(() => (isDone = true));
  while (!isDone) {
    const askedMs = performance.now();
    await sleeper.sleep(0);
    await Promise.all([current.fold('1.calls', waits.length + 1), current.query(oneMonth(customerOf(0)).parameters)]);
    waits.push(performance.now() - askedMs);
  }
  const peak = `peak of the process ${figure(process.resourceUsage().maxRSS / 1024)} MB`;
  const beside = `${waits.length} folds and reads beside it: median ${figure(median(waits))} ms`;
  console.log(`largest query: ${peak}; ${beside}, longest ${figure(Math.max(...waits))} ms`);
  check(await running, await store.sql(LARGEST.sql));
}

async function createStore(kind: string, name: string): Promise<Store> {
  if (kind === 'sqlite') return createSqliteStore(scratch.path, name);
  const { postgres } = services;
  assert(postgres.kind !== 'given', 'unset DATABASE_URL: the benchmark measures the CPU of a server that it starts');
  if (postgres.kind === 'absent')
    throw new Error(`${postgres.reason}; to go without Postgres, add the argument sqlite`);
  return createPostgresStore(postgres.server, name);
}

function publishedRow(question: Question, kind: string, shape: Shape, { ms, sqlMs }: Result): Row {
  return {
    query: question.name,
    store: kind === 'sqlite' ? 'SQLite' : 'Postgres',
    customers: shape.customers,
    days: shape.days.length,
    daysRead: question === LARGEST ? shape.days.length : shape.days.filter(isInMarch).length,
    events: shape.eventsPerGroup,
    cpuMs: ms,
    ofSql: ms / sqlMs,
  };
}

const kinds = positionals.length > 0 ? positionals : STORES;
for (const kind of kinds) assert(STORES.includes(kind), `unknown store ${kind}; choose ${STORES.join(' or ')}`);
console.log(machineLine());
const scratch = await OwnFolder.make(realpathSync(tmpdir()), 'queries');
const services = await startServices({ postgres: kinds.includes('postgres') });
const results: Result[] = [];
const published: [name: string, row: Row][] = [];
try {
  const build = await loadBuild(path.join(import.meta.dirname, '../../..'));
  const release = await loadBuild(await checkOutRelease(LAST_RELEASE, scratch.path));
  for (const kind of kinds) {
    for (const [name, shape] of Object.entries(listShapes(kind))) {
      const title = `${kind}, ${[shape.customers, shape.days.length, shape.eventsPerGroup].map(figure).join(' x ')}`;
      console.log(`measuring ${title}`);
      const site = await createSite(await createStore(kind, name), shape, build, release);
      // The first site warms up the compiler.
      if (name === 'small')
        for (const question of [TOP_TEN, oneMonth(customerOf(0))]) await compare(site, title, question);
      const measure = async (question: Question, rounds?: number): Promise<void> => {
        const result = await compare(site, title, question, rounds);
        results.push(result);
        published.push([`${question.name}, ${kind}, ${name}`, publishedRow(question, kind, shape, result)]);
      };
      await measure(TOP_TEN);
      await measure(oneMonth(customerOf(shape.customers / 2)));
      if (name === 'large') {
        await reportWaits(site);
        await measure(LARGEST, 1);
      }
      await Promise.all([site.current.close(), site.released.close(), site.store.close()]);
    }
  }
} finally {
  await services.stop();
  await scratch.remove();
}
printMarkdown(
  ['Query, store, customers x days x events', 'CPU, ms', 'Last release', 'Ratio', 'GROUP BY', 'Ratio'],
  results.map(({ name, ms, releasedMs, sqlMs }) => [
    name,
    ...[ms, releasedMs, ms / releasedMs, sqlMs, ms / sqlMs].map(figure),
  ]),
);
printJson('queries', new Map(results.map(({ name, ms }) => [name, ms])), results[0]!.ms / results[0]!.releasedMs);
if (publishMode !== null) {
  const byQuery = Map.groupBy(published, ([, row]) => row['query']);
  const rows = Object.fromEntries([...byQuery.values()].flat());
  publish(publishMode, { queries: { rows } });
}
