// The three services run on Postgres with a history of 2,000 events and of 20,000, the latter with stale and with fresh
// statistics. Postgres counts the rows and index entries that each operation reads in each table: a start, the
// background tasks, `status`, a scrape, the queries of the billing guide, an append, a new timeline, and an erasure
// beside an open snapshot. At the larger size an operation may read twice as many rows, plus 500. In a table that it
// declares as `linear`, it may read 15 times as many, or the whole table eight times. The number of streams and tenants
// stays the same; a benchmark varies that.
//
// A second test sends two equal rounds of events to a table whose ops and ids expire, and which keeps no documents. No
// table may have more rows after the second round than after the first. `view_seq_bounds` does grow, but only by one
// row for about a million seqs.
import { untilPasses } from '../testing/deployment.ts';
import { root } from '../testing/root.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { CountedSite, type RowsByTable } from './counted-site.ts';
import { TABLES_WITHOUT_HISTORY, addHistory, beginHistory, callOf } from './history.ts';
import { OPERATIONS, type Operation } from './operations.ts';

const SMALL = 2000;
const LARGE = 20_000;
/** Allows for the polls of the services, whose number depends on how long an operation takes. */
const SLACK_ROWS = 500;
/** How often linear work may read a table in any case. Workers that race repeat some of each other's reads. */
const PASSES_MAX = 8;
const ROUND_EVENTS = 50;

interface Counts {
  readonly stored: RowsByTable;
  readonly reads: ReadonlyMap<Operation, RowsByTable>;
}

let servers: Servers;
jest.setTimeout(900_000);
beforeAll(async () => {
  await buildServices();
  servers = await startServers();
});
afterAll(() => servers.stop());

test.concurrent('at ten times the history, each operation reads no more rows than it declares', async () => {
  const runs = [
    withSite((site) => countReads(site, SMALL, SMALL)),
    withSite((site) => countReads(site, LARGE, SMALL)),
    withSite((site) => countReads(site, LARGE, LARGE)),
  ] as const;
  // If one fails, the others must still remove their services before the servers stop.
  await Promise.allSettled(runs);
  const [small, stale, fresh] = await Promise.all(runs);
  const excess = { staleStatistics: findExcess(small, stale), freshStatistics: findExcess(small, fresh) };
  expect(excess).toEqual({ staleStatistics: [], freshStatistics: [] });
});

test.concurrent('with the settings for a steady size, a second round of events leaves no more rows than the first', () =>
  withSite(async (site) => {
    const totals = { usage: { by: ['customer'], sum: ['price'] } };
    site.write('tables/0/tables/calls.json', { retention: '2m', documents: false, revision: 1, totals });
    site.write('retention.json', { rules: [{ streams: ['*'], age: '1s', then: 'delete', ids: '1s' }] });
    site.addWebhook('0.calls', 0);
    await site.start();
    const first = await sendAndExpire(site, 1);
    const second = await sendAndExpire(site, 2);
    expect(Object.entries(second).filter(([table, rows]) => rows > (first[table] ?? 0))).toEqual([]);
    expect(second).toMatchObject({ view_cells: 1, view_seq_bounds: 1 });
    expect(await site.command('query calls usage --csv')).toContain(`${2 * ROUND_EVENTS},${4 * ROUND_EVENTS}`);
  }));

async function withSite<T>(run: (site: CountedSite) => Promise<T>): Promise<T> {
  const site = new CountedSite(servers, root);
  try {
    await site.create();
    return await run(site);
  } finally {
    await site.remove();
  }
}

/** The planner's statistics are those of `analyzedSize`. */
async function countReads(site: CountedSite, size: number, analyzedSize: number): Promise<Counts> {
  await beginHistory(site);
  await addHistory(site, 1, analyzedSize);
  await site.sql('ANALYZE');
  await addHistory(site, analyzedSize, size);
  const stored = await site.rowsStored();
  const unfilled = withHistory(stored).filter(([, rows]) => rows < size - 1);
  expect(unfilled).toEqual([]);
  const reads = new Map<Operation, RowsByTable>();
  for (const operation of OPERATIONS) reads.set(operation, await site.rowsRead(() => operation.run(site, size)));
  // The erasure must read every op, so this fails if Postgres counts nothing.
  expect([...reads.values()].at(-1)?.stream_ops).toBeGreaterThan(size);
  return { stored, reads };
}

function withHistory(counts: RowsByTable): [table: string, rows: number][] {
  return Object.entries(counts).filter(([table]) => !TABLES_WITHOUT_HISTORY.includes(table));
}

function findExcess(small: Counts, large: Counts): string[] {
  const excess: string[] = [];
  for (const [operation, counts] of large.reads) {
    for (const [table, rows] of withHistory(counts)) {
      const before = small.reads.get(operation)?.[table] ?? 0;
      const linearMax = Math.max(15 * before, PASSES_MAX * (large.stored[table] ?? 0));
      const rowsMax = operation.linear?.includes(table) ? linearMax : 2 * before + SLACK_ROWS;
      if (rows > rowsMax) excess.push(`${operation.name}: ${before}, then ${rows} rows of ${table}`);
    }
  }
  return excess;
}

/** Takes two minutes, which is the queue's duplicate window and the shortest retention of ids. */
async function sendAndExpire(site: CountedSite, round: number): Promise<RowsByTable> {
  for (let at = 0; at < ROUND_EVENTS; at++)
    await site.post('ingest', '/v1/ingest?table=calls', { body: callOf(`${round}-${at}`) });
  await site.untilSql(`(SELECT min(seq) FROM stream_ops) = ${round * ROUND_EVENTS}`);
  await site.untilSql('NOT EXISTS (SELECT FROM dedupe_claims)');
  return untilPasses(async () => {
    const stored = await site.rowsStored();
    expect(stored).toMatchObject({ queue_batches: 1, cut_ops: 0 });
    return stored;
  });
}
