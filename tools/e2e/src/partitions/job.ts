import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import type { Store } from '../model/model.ts';
import type { Servers } from '../testing/servers.ts';
import { createStore, settingsOf } from '../testing/stores.ts';
import { current } from '../testing/release.ts';

const CUSTOMERS = 3;
const TABLE = { revision: 1, totals: { per_customer: { by: ['customer'], sum: ['seconds'] } } };

export const calls = (from: number, to: number): { event_id: string; customer: string; seconds: number }[] =>
  Array.from({ length: to - from }, (_, at) => from + at).map((n) => ({
    event_id: `call-${n}`,
    customer: `c${n % CUSTOMERS}`,
    seconds: n,
  }));

/** A deployment with the table `calls`. */
export class CallsSite extends Deployment {
  /** The embedded stores need no servers. */
  static async on(store: Store, servers = {} as Servers, build = current): Promise<CallsSite> {
    const site = new CallsSite(servers, build);
    site.set({
      ...settingsOf(store, servers),
      TIDEMARK_DATA: `${site.folder}/data`,
      TIDEMARK_TABLES_DIR: `${site.folder}/tables`,
      TIDEMARK_NATS_PREFIX: `p${randomBytes(6).toString('hex')}`,
      INGEST_QUEUE_BYTES: '67108864',
      INGEST_DEDUPE_LEASE_SECS: '5',
      FOLD_LEASE_SECS: '3',
    });
    await createStore(site, store);
    return site;
  }

  writeTable(more: object = {}): void {
    this.write('tables/0/tables/calls.json', { ...TABLE, ...more });
  }

  send(body: readonly object[]): Promise<{ succeeded: number; duplicates: number; failed: number }> {
    return this.post('ingest', '/v1/ingest?table=calls', { body });
  }

  ends(): Promise<{ head: number; partitions?: number }> {
    return this.get('relay', '/v1/streams/0.calls/head');
  }

  async importCalls(count: number): Promise<void> {
    const lines = calls(0, count).map((call) => JSON.stringify(call));
    this.write('calls.ndjson', lines.join('\n'));
    await this.tidemark('ingest', 'calls.ndjson', '--table', 'calls', '--wait');
  }

  /** The total has each of the first `count` calls once. */
  async expectTotal(count: number, ...flags: string[]): Promise<void> {
    const lines = (await this.tidemark('documents', '0.calls', 'per_customer', '--json', ...flags)).trim().split('\n');
    const groups = [...Map.groupBy(calls(0, count), ({ customer }) => customer).values()];
    expect(lines.map((line) => JSON.parse(line).fields.body)).toMatchObject(
      groups.map((group) => ({
        count: group.length,
        sum: { seconds: group.reduce((sum, one) => sum + one.seconds, 0) },
      })),
    );
  }

  async expectOneLineInStatus(): Promise<void> {
    // The list of uncounted events has a line for all totals of an older table.
    const lines = (await this.run('status')).stdout.split('\n').filter((line) => /^0\.calls(?! +all )/.test(line));
    expect(lines).toEqual([expect.stringContaining('16')]);
    expect(await this.get('relay', '/readyz')).not.toHaveProperty('warnings.0');
  }
}

export async function runOnNewTable(site: CallsSite): Promise<void> {
  await site.tidemark('table', 'add', 'calls', '--partitions', '16');
  await site.tidemark('table', 'total', 'calls', 'per_customer', '--by', 'customer', '--sum', 'seconds');
  await site.start();
  await site.importCalls(200);
  await site.expectTotal(200);
  expect(await site.ends()).toMatchObject({ head: 0, partitions: 16 });
  await site.expectOneLineInStatus();
}

/** The site begins on a release. */
export async function runOnOldTable(site: CallsSite): Promise<void> {
  site.writeTable();
  await site.start();
  await site.importCalls(30);
  await site.stop();
  site.build = current;
  await site.start();
  let sent = 30;
  const sendUntilSplit = untilPasses(async () => {
    expect(await site.send(calls(sent - 2, (sent += 3)))).toMatchObject({ failed: 0 });
    expect(await site.ends()).toHaveProperty('partitions', 16);
  });
  await Promise.all([sendUntilSplit, site.tidemark('table', 'partition', 'calls', '16', '--yes')]);
  await site.expectTotal(sent, '--wait');
  // Without its ids, ingest queues every event again.
  await site.kill('ingest');
  site.set({ INGEST_DEDUPE: 'embedded' });
  rmSync(`${site.folder}/data/dedupe`, { recursive: true, force: true });
  await site.start(['ingest']);
  expect(await site.send(calls(0, 30))).toMatchObject({ duplicates: 0, failed: 0 });
  await site.importCalls(sent + 100);
  await site.expectTotal(sent + 100);
  await site.expectOneLineInStatus();
}
