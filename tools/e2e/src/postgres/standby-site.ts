import { until } from '@tidemark/kernel/testing';
import { TcpProxy } from '@tidemark/tools-services';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import type { ServiceName } from '../testing/launcher.ts';
import { query } from '../testing/postgres-address.ts';
import { current } from '../testing/release.ts';

export const TOTAL = '/v1/streams/0.calls/totals/usage';
let databases = 0;

/** A deployment with the split table `calls`, in a new database of a Postgres that has a standby. */
export class StandbySite extends Deployment {
  sent = 0;
  readonly standby: string;
  readonly primary: string;
  /** Leads to the primary at first. */
  readonly address: TcpProxy;

  private constructor(standby: string, primary: string, address: TcpProxy) {
    super(null, current);
    this.standby = standby;
    this.primary = primary;
    this.address = address;
    this.set({ TIDEMARK_STORE: 'postgres', DATABASE_URL: primary });
    this.set({ TIDEMARK_DATA: this.path('data'), TIDEMARK_TABLES_DIR: this.path('tables') });
    const usage = { by: [{ field: 'time', every: 'day' }, 'customer'], sum: ['amount'] };
    this.saveTable('calls', { id_field: 'id', partitions: 4, documents: false, totals: { usage } });
  }

  static async create(standby: string, primary: string): Promise<StandbySite> {
    const name = `site${++databases}`;
    await query(standby, 'SELECT pg_wal_replay_resume()');
    await query(primary, `CREATE DATABASE ${name}`);
    const url = new URL(name, primary).href;
    return new StandbySite(new URL(name, standby).href, url, await TcpProxy.before(url));
  }

  /** Starts the services, of which only one connects to `url`. */
  async startWith(name: ServiceName, url: string): Promise<void> {
    this.set({ DATABASE_URL: url });
    const starting = this.start([name]);
    this.set({ DATABASE_URL: this.primary });
    const others = (['relay', 'ingest', 'fold-worker'] as const).filter((other) => other !== name);
    await Promise.all([starting, this.start(others)]);
  }

  async send(count: number): Promise<void> {
    const event = { customer: 'acme', time: '2026-03-10T00:00:00Z', amount: 1 };
    const body = Array.from({ length: count }, () => ({ ...event, id: `e${++this.sent}` }));
    await this.post('ingest', '/v1/ingest?table=calls', { body });
  }

  async untilCounted(): Promise<void> {
    await untilPasses(async () =>
      expect(await this.get('fold-worker', TOTAL)).toMatchObject({ rows: [{ count: this.sent }] }),
    );
  }

  async expectExactTotal(): Promise<void> {
    const printed = await this.tidemark('query', 'calls', 'usage', '--strict', '--json');
    expect(JSON.parse(printed)).toMatchObject({ count: this.sent });
  }

  /** Lets the standby catch up, and then stops its replay. */
  async pauseStandby(): Promise<void> {
    const [{ lsn }] = (await query(this.primary, 'SELECT pg_current_wal_flush_lsn() AS lsn')).rows;
    const server = new URL('postgres', this.standby).href;
    await until(async () => (await query(server, `SELECT WHERE pg_last_wal_replay_lsn() >= '${lsn}'`)).rowCount === 1);
    await query(server, 'SELECT pg_wal_replay_pause()');
  }

  async statusOf(name: ServiceName, route: string): Promise<number> {
    const response = await this.fetch(name, route);
    await response.arrayBuffer();
    return response.status;
  }

  /** Posts events beside parallel reads of the total, and returns the statuses of those. */
  async sendAndRead(rounds: number): Promise<Set<number>> {
    const statuses: number[] = [];
    for (let round = 0; round < rounds; round++) {
      const reads = Array.from({ length: 4 }, () => this.statusOf('fold-worker', TOTAL));
      await this.send(10);
      statuses.push(...(await Promise.all(reads)));
    }
    return new Set(statuses);
  }

  override async remove(): Promise<void> {
    await super.remove();
    this.address.close();
  }
}
