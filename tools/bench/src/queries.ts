// Queries over a total, beside GROUP BY on an indexed SQLite table of the events.
//   node tools/bench/src/queries.ts [--quick]
import { strict as assert } from 'node:assert';
import { MemoryChangeLog, MemoryFeed } from '@tidemark/feed/testing';
import { FoldWorker, Queries } from '@tidemark/fold';
import { SeededRandom } from '@tidemark/kernel/testing';
import type { ReadPage } from '@tidemark/op-store';
import { MemoryOpStore, anOp } from '@tidemark/op-store/testing';
import type { FoldRules } from '@tidemark/tables';
import { type QueryParameters, memberField } from '@tidemark/wire';
import Database from 'better-sqlite3';
import { ViewsFile } from './fold/views-file.ts';
import { clock, sleeper } from './fold/world.ts';
import { median } from './measure/median.ts';
import { figure, machineLine, printJson, printMarkdown } from './measure/report.ts';

const [STREAM, OTHER] = ['0.calls', '1.calls'];
/** The days of ten months, so that a query by customer and month has a tenth as many rows as the total has groups. */
const DAYS = Array.from({ length: 100 }, (_, nth) =>
  new Date(Date.UTC(2026, 0, 1 + 3 * nth)).toISOString().slice(0, 10),
);
const BY = [
  { kind: 'member', field: memberField('customer') },
  { kind: 'period', field: memberField('day'), every: 'day', zone: 'UTC' },
] as const;
const TOTAL = { name: 'usage', where: null, by: BY, sum: [memberField('units')], min: [], max: [] };
const RULES: FoldRules = { table: 'calls', revision: 1, indexed: [], totals: [TOTAL] };

interface Question {
  readonly parameters: QueryParameters;
  readonly sql: string;
}

const MARCH = { from: '2026-03-01', to: '2026-04-01', by: 'customer' };
const SELECT = 'SELECT customer, count(*), sum(units) FROM events';
const IN_MARCH = `${SELECT} WHERE day >= '${MARCH.from}' AND day < '${MARCH.to}'`;
const customerOf = (nth: number): string => `customer-${String(nth).padStart(5, '0')}`;
const oneMonth = (customer: string): Question => ({
  parameters: { ...MARCH, where: JSON.stringify({ customer }) },
  sql: `${IN_MARCH} AND customer = '${customer}' GROUP BY 1`,
});
const TOP_TEN = {
  parameters: { ...MARCH, order: '-sum.units', limit: '10' },
  sql: `${IN_MARCH} GROUP BY 1 ORDER BY 3 DESC, 1 LIMIT 10`,
};
const LARGEST = {
  parameters: { by: 'customer', window: 'month' },
  sql: `${SELECT} GROUP BY substr(day, 1, 7), 1 ORDER BY substr(day, 1, 7), 1`,
};

/** A log that computes its events, so that they take no memory. */
class Calls extends MemoryOpStore {
  readonly lengths = new Map<string, number>();
  perGroup = 1;

  eventAt(nth: number) {
    const group = Math.floor(nth / this.perGroup);
    return { customer: customerOf(Math.floor(group / DAYS.length)), day: DAYS[group % DAYS.length], units: nth % 997 };
  }

  override async read(stream: string, after: bigint, limit: number): Promise<ReadPage> {
    const target = { domain: 'event', targetKind: 'calls', field: 'body', opType: 'set' };
    const ops = Array.from({ length: Math.min(limit, Number(this.headOf(stream) - after)) }, (_, nth) => {
      const value = JSON.stringify(this.eventAt(Number(after) + nth));
      return { seq: after + BigInt(nth + 1), op: anOp({ ...target, value }) };
    });
    return { ops, next: after + BigInt(ops.length) };
  }

  protected override headOf(stream: string): bigint {
    return BigInt(this.lengths.get(stream) ?? 0);
  }
}

async function siteOf(groups: number, perGroup: number) {
  const name = `${groups.toLocaleString('en')} groups of ${perGroup}`;
  console.log(`folding ${name}`);
  const [file, changes] = [await ViewsFile.make(), new MemoryChangeLog()];
  const opStore = Object.assign(new Calls(), { perGroup });
  const tables = { rulesOf: () => RULES, all: () => new Map(), watch: () => ({ close() {} }) };
  const parts = { opStore, views: file.views, tables, clock, sleeper, random: new SeededRandom(1), sweepMs: 0 };
  const worker = new FoldWorker({ ...parts, feed: new MemoryFeed(changes, sleeper), reducers: [] });
  const fold = async (stream: string, head: number): Promise<void> => {
    opStore.lengths.set(stream, head);
    changes.announce(stream, BigInt(head));
    while ((await worker.tick()).served === 0) assert.deepEqual(worker.status().stuck, []);
  };
  await fold(STREAM, groups * perGroup);
  const table = new Database(`${file.file}.events`).exec('CREATE TABLE events (customer, day, units); BEGIN');
  const insert = table.prepare('INSERT INTO events VALUES (@customer, @day, @units)');
  for (let nth = 0; nth < groups * perGroup; nth++) insert.run(opStore.eventAt(nth));
  table.exec('COMMIT; CREATE INDEX by_customer ON events (customer, day, units); ANALYZE');
  const queries = new Queries({ ...parts, totals: worker.totals });
  const query = ({ parameters }: Question) => queries.run({ stream: STREAM, name: TOTAL.name, parameters });
  /** Checks a response against SQL, and returns the milliseconds that SQL took. */
  const check = ({ sql }: Question, text: string): number => {
    const startMs = performance.now();
    const expected = table.prepare(sql).raw().all();
    const ms = performance.now() - startMs;
    const { rows } = JSON.parse(text) as { rows: { customer: string; count: number; sum: { units: number } }[] };
    assert.deepEqual(
      rows.map(({ customer, count, sum }) => [customer, count, sum.units]),
      expected,
    );
    return ms;
  };
  return { name, customers: groups / DAYS.length, fold, query, check, remove: () => (table.close(), file.remove()) };
}

type Site = Awaited<ReturnType<typeof siteOf>>;

/** Asks the sites in turn, and returns the median milliseconds of the query and of SQL for each. */
async function compare(what: string, sites: readonly Site[], rounds: number, ask: (customer: string) => Question) {
  const times = sites.map(() => ({ ours: [] as number[], sql: [] as number[] }));
  for (let round = 0; round < rounds; round++) {
    for (const [at, site] of sites.entries()) {
      const question = ask(customerOf((round * 7919) % site.customers));
      const startMs = performance.now();
      const { text } = await site.query(question);
      times[at]!.ours.push(performance.now() - startMs);
      times[at]!.sql.push(site.check(question, text));
    }
  }
  return times.map(({ ours, sql }, at) => ({
    name: `${what}, ${sites[at]!.name}`,
    ms: median(ours),
    sqlMs: median(sql),
  }));
}

/** Runs the largest query while single events are folded and small queries are answered. */
async function largest(site: Site) {
  const [startMs, waits] = [performance.now(), [] as number[]];
  let isDone = false;
  const running = site.query(LARGEST).finally(() => (isDone = true));
  while (!isDone) {
    const askedMs = performance.now();
    await sleeper.sleep(0);
    await Promise.all([site.fold(OTHER, waits.length + 1), site.query(oneMonth(customerOf(0)))]);
    waits.push(performance.now() - askedMs);
  }
  const [ms, peakMb] = [performance.now() - startMs, process.resourceUsage().maxRSS / 1024];
  const beside = `${waits.length} folds and reads beside it: median ${figure(median(waits))} ms`;
  console.log(
    `largest query: peak of the process ${figure(peakMb)} MB; ${beside}, longest ${figure(Math.max(...waits))} ms`,
  );
  return { name: `every customer's months, ${site.name}`, ms, sqlMs: site.check(LARGEST, (await running).text) };
}

const quick = process.argv.includes('--quick');
console.log(machineLine());
const sites = [
  await siteOf(10_000, 1),
  await siteOf(quick ? 20_000 : 1_000_000, 1),
  await siteOf(1000, quick ? 10 : 1000),
];
try {
  const results = [
    ...(await compare("one customer's month", sites, 300, oneMonth)),
    ...(await compare("a month's top ten", sites, 3, () => TOP_TEN)),
    await largest(sites[1]!),
  ];
  printMarkdown(
    ['Query, and events in each group', 'ms', 'GROUP BY, ms', 'Ratio'],
    results.map(({ name, ms, sqlMs }) => [name, ...[ms, sqlMs, ms / sqlMs].map(figure)]),
  );
  printJson('queries', new Map(results.map(({ name, ms }) => [name, ms])), results[1]!.ms / results[0]!.ms);
} finally {
  for (const site of sites) await site.remove();
}
