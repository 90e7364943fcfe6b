import path from 'node:path';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { SERVICES } from '../testing/fixture.ts';
import { root } from '../testing/root.ts';

export interface Usage {
  readonly count: number;
  readonly cents: number;
  readonly warning: string | null;
}

/** The numbers from `from` up to, but without, `to`. */
export const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, nth) => from + nth);

/** An event costs as many cents as its number. */
export const eventOf = (cents: number): object => ({ event_id: `e${cents}`, customer: `c${cents % 7}`, cents });

export function usageOf(events: readonly number[]): Usage {
  return { count: events.length, cents: events.reduce((sum, cents) => sum + cents, 0), warning: null };
}

/** Services on the embedded stores, whose tables have the total `usage` over numbered events. */
export class MeteredSite extends Deployment {
  readonly data: string;

  constructor(data?: string) {
    super(null, root);
    this.data = data ?? path.join(this.folder, 'data');
    this.set({ TIDEMARK_DATA: this.data, TIDEMARK_TABLES_DIR: path.join(this.folder, 'tables') });
    this.define('calls');
  }

  define(table: string, members: object = {}): void {
    const totals = { usage: { by: ['customer'], sum: ['cents'] } };
    this.write(`tables/0/tables/${table}.json`, { id_field: 'event_id', revision: 1, totals, ...members });
  }

  async send(events: readonly number[], table = 'calls'): Promise<void> {
    const response = await this.post('ingest', `/v1/ingest?table=${table}`, { body: events.map(eventOf) });
    expect(response).toMatchObject({ failed: 0 });
  }

  /** Reads the total once all queued events are stored and folded. */
  usage(table = 'calls'): Promise<Usage> {
    return untilPasses(async () => {
      expect(await this.get('relay', '/v1/intake?wait=5')).toMatchObject({ pending: 0 });
      const route = `/v1/streams/0.${table}/totals/usage?min_seq=head&wait=20`;
      const { rows, warning } = await this.get<{ rows: [{ count: number; sum?: Usage }] }>('fold-worker', route);
      return { count: rows[0].count, cents: rows[0].sum?.cents ?? 0, warning };
    });
  }

  setRule(rule: object): void {
    this.write('retention.json', { rules: [rule] });
    const file = path.join(this.folder, 'retention.json');
    this.set({ RELAY_RETENTION_FILE: file, RELAY_RETENTION_SECS: '1', FOLD_SWEEP_SECS: '10' });
  }

  /** Waits until retention has removed the table's ops through this seq from the database. */
  untilCut(table: string, seq: number): Promise<void> {
    return untilPasses(async () => {
      const { streams } = await this.get<{ streams: { stream: string; floor: number }[] }>('relay', '/v1/log/readers');
      expect(streams.find(({ stream }) => stream === `0.${table}`)?.floor).toBeGreaterThanOrEqual(seq);
    });
  }

  async crash(): Promise<void> {
    await Promise.all(SERVICES.map((name) => this.kill(name)));
  }
}
