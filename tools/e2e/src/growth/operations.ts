import { strict as assert } from 'node:assert';
import { untilPasses } from '../testing/deployment.ts';
import { SERVICES } from '../testing/fixture.ts';
import type { CountedSite } from './counted-site.ts';
import { OTHER_QUEUE, callOf } from './history.ts';

export interface Operation {
  readonly name: string;
  /** The tables whose reads may grow in proportion to the history. The reads of all others must be constant. */
  readonly linear?: readonly string[];
  /** Resolves when the work is done, and checks its result. `size` is the last seq of the history. */
  run(site: CountedSite, size: number): Promise<unknown>;
}

const prints =
  (line: string, expected: RegExp): Operation['run'] =>
  async (site) =>
    assert.match(await site.command(line), expected);

const USAGE = 'query calls usage --csv';
const PERIOD = '--from 2025-03-17 --to 2025-04-17';
const INVOICE = '--arrived-to 2025-04-18 --by customer --wait --strict';

/** They run in this order, on one deployment. */
export const OPERATIONS: readonly Operation[] = [
  { name: 'a start', run: start },
  // A removal from the queue also reads the batches that it must keep, up to 100,000.
  { name: 'a pass of each background task', linear: ['queue_batches'], run: awaitBackgroundTasks },
  // It shows the exact number of dead letters.
  { name: 'status', linear: ['queue_dead_letters'], run: status },
  { name: 'a scrape', run: scrape },
  {
    name: 'the top ten',
    run: prints(`${USAGE} ${PERIOD} --by customer --distinct user --order=-sum.price --limit 10`, /^acme,31,31,1\b/m),
  },
  {
    name: 'the events behind a line',
    run: prints('documents 0.calls --where {"customer":"globex","time":{"from":"2025-04-17T00:00Z"}}', /first/),
  },
  { name: 'an invoice', run: prints(`${USAGE} ${PERIOD} ${INVOICE}`, /^acme,31,31\s+initech,31,31\s+$/m) },
  {
    name: 'the late events of an invoice',
    run: prints(
      `query calls late --csv --from 1990-01-01 --to 2025-03-17 --arrived-from 2025-03-16 ${INVOICE}`,
      /^acme,1,1\b/m,
    ),
  },
  { name: 'the check of a limit', run: prints(`${USAGE} --where {"customer":"acme"} --from 2025-04-01`, /^16,16\b/m) },
  {
    name: "a customer's months",
    run: prints(`${USAGE} --where {"customer":"acme"} --from 2025-03-01 --window month`, /,31,31\s.*,16,16\b/s),
  },
  { name: 'an append, with its fold and webhook', run: append },
  { name: 'a new timeline', run: beginTimeline },
  {
    name: 'an erasure beside an open snapshot',
    linear: ['stream_ops', 'stream_segments', 'cut_ops', 'view_cells', 'view_parked'],
    run: (site) => site.besideSnapshot(() => erase(site)),
  },
];

async function start(site: CountedSite, size: number): Promise<void> {
  site.addWebhook('0.calls', size);
  await site.start();
}

/**
 * Gives retention, the sweep of ids and the queue's removal a little work each, which shows that they have run. The
 * deletion also needs two of the fold-worker's reports, which come as often as its sweeps.
 */
async function awaitBackgroundTasks(site: CountedSite, size: number): Promise<void> {
  site.write('retention.json', { rules: [{ streams: ['0.calls'], ops: size - 11, then: 'delete' }] });
  await site.sql(`
    INSERT INTO dedupe_claims VALUES (1, 1, 1, now(), now());
    UPDATE queue_batches SET seq = 1 WHERE queue_id = ${OTHER_QUEUE} AND nth = 2`);
  await site.untilSql(`EXISTS (SELECT FROM stream_lifetimes WHERE state::json #>> '{floor,int64}' = '10')`);
  await site.untilSql(`NOT EXISTS (SELECT FROM queue_batches WHERE queue_id = ${OTHER_QUEUE} AND nth = 2)`);
  await site.untilSql('NOT EXISTS (SELECT FROM dedupe_claims WHERE id = 1)');
}

async function status(site: CountedSite, size: number): Promise<void> {
  const { stdout } = await site.run('status');
  assert.match(stdout, new RegExp(`0\\.calls.*${size}`));
}

async function scrape(site: CountedSite): Promise<void> {
  for (const service of SERVICES) assert.match(await (await site.fetch(service, '/metrics')).text(), /^tidemark_/m);
}

async function append(site: CountedSite, size: number): Promise<void> {
  const batch = Array.from({ length: 50 }, (_, at) => callOf(`batch-${at}`));
  await site.post('ingest', '/v1/ingest?table=calls', { body: batch });
  await site.untilSql(`EXISTS (SELECT FROM view_marks WHERE folded_through = ${size + 50})`);
  await site.post('ingest', '/v1/ingest?table=calls', { body: callOf('single') });
  await site.untilSql(`EXISTS (SELECT FROM view_marks WHERE folded_through = ${size + 51})`);
  await untilPasses(async () => assert.match(site.receiver.applied.get('crm')?.at(-1) ?? '', /single/));
}

async function beginTimeline(site: CountedSite): Promise<void> {
  await site.stop(['relay', 'fold-worker']);
  // Frequent sweeps would make the reads of the erasure below depend on its duration.
  site.set({ RELAY_RESTORED: 'failover', FOLD_SWEEP_SECS: '600' });
  await site.start(['relay', 'fold-worker']);
  await site.post('ingest', '/v1/ingest?table=calls', { body: callOf('after-failover') });
  await site.untilSql('EXISTS (SELECT FROM view_marks, log_lifetime WHERE base > 0 AND folded_through > base)');
}

async function erase(site: CountedSite): Promise<void> {
  await site.command('erase calls --yes');
  await site.command('erase faulty --yes');
  const left = await site.sql('SELECT FROM stream_ops UNION SELECT FROM view_cells UNION SELECT FROM view_parked');
  assert.deepEqual(left, []);
}
