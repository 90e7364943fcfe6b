import { untilPasses } from '../testing/deployment.ts';
import { SECRET } from '../testing/receiver.ts';
import { BilledSite, type BilledCall } from './billed-site.ts';

interface WebhookRow {
  readonly stream: string;
  readonly lag: number;
  readonly holder: object | null;
}

/** A deployment on the embedded stores whose table also has the webhook `crm`. It remembers what was sent. */
export class DeliveringSite extends BilledSite {
  readonly sent: BilledCall[] = [];
  /** The table that the senders and the webhook use. */
  table = 'calls';

  constructor() {
    super(null);
    this.write('crm.secret', SECRET);
    this.set({ RELAY_WEBHOOKS_FILE: this.path('webhooks.json') });
  }

  /** The ids of the events that the receiver has applied, with their repeats. */
  get received(): string[] {
    const batches = (this.receiver.applied.get('crm') ?? []).map((body) => JSON.parse(body));
    return batches.flatMap(({ ops }) => ops).map(({ op }) => JSON.parse(op.value).event_id);
  }

  defineWebhook(fields: object = {}): void {
    const entry = {
      name: 'crm',
      stream: `0.${this.table}`,
      url: `${this.receiver.url}/crm`,
      secret_file: 'crm.secret',
    };
    this.write('webhooks.json', { webhooks: [{ ...entry, from: 0, ...fields }] });
  }

  /** Sends the events `NAME-0` and so on, and waits until they are stored. No sum of some amounts equals another. */
  async sendCalls(name: string, count: number, fields: object = {}): Promise<void> {
    const calls = Array.from({ length: count }, (_, at) => {
      const cents = 2 ** (this.sent.length + at);
      return { event_id: `${name}-${at}`, customer: 'acme', time: '2025-01-10', cents, ...fields };
    });
    this.sent.push(...calls);
    await this.post('ingest', `/v1/ingest?table=${this.table}`, { body: calls });
    await untilPasses(async () => expect(await this.get('relay', '/v1/intake?wait=5')).toMatchObject({ pending: 0 }));
  }

  async listWebhooks(): Promise<WebhookRow[]> {
    return (await this.get<{ consumers: WebhookRow[] }>('relay', '/v1/consumers')).consumers;
  }

  async untilDelivered(): Promise<void> {
    await untilPasses(async () => expect((await this.listWebhooks()).filter(({ lag }) => lag > 0)).toEqual([]));
  }

  /** Waits until `doctor` prints this, and returns its whole output. */
  untilDoctorSays(text: string): Promise<string> {
    return untilPasses(async () => {
      const { stdout } = await this.run('doctor');
      expect(stdout).toContain(text);
      return stdout;
    });
  }

  /** Runs every `consumers move` that the advice spells out. */
  async runMoves(advice: string): Promise<void> {
    const moves = advice.match(/consumers move \S+ crm \d+( --old-stream)?/g) ?? [];
    for (const move of moves) await this.tidemark(...move.replaceAll("'", '').split(' '));
  }
}
