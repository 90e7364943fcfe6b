import { eventually } from '../testing/eventually.ts';
import { Fixture } from '../testing/fixture.ts';
import { ask } from '../testing/http.ts';
import { closedAfterTest } from '../testing/lifetime-places.ts';
import { operatorCommand, type Said } from '../testing/operator-command.ts';

export const USAGE = '0.usage';
const TABLE = { revision: 1, totals: { all: { by: ['customer'], sum: ['amount'] } } };

/** The three services and the command, with a table `usage` that has one total. */
export class AwsSite extends Fixture {
  static async create(settings: NodeJS.ProcessEnv): Promise<AwsSite> {
    const site = new AwsSite();
    closedAfterTest({ close: () => site.remove() });
    const defaults = { TIDEMARK_TABLES_DIR: site.path('tables'), INGEST_DEDUPE_TIMEOUT_MS: '20000' };
    await site.useFixedPorts({ ...defaults, ...settings });
    site.saveTable('usage', TABLE);
    return site;
  }

  async start(ofRelay: NodeJS.ProcessEnv = {}): Promise<void> {
    await this.launch('relay', ofRelay);
    await Promise.all([this.launch('ingest'), this.launch('fold-worker')]);
  }

  tidemark(words: string, ...more: string[]): Promise<Said> {
    return operatorCommand('tidemark', this.env)(...words.split(' '), ...more);
  }

  async succeeds(words: string, ...more: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.tidemark(words, ...more);
    if (code !== 0) throw new Error(`tidemark ${words} exited with ${code}:\n${stdout}${stderr}`);
    return stdout;
  }

  post(...amounts: number[]): Promise<{ succeeded: number; duplicates: number }> {
    return ask(`${this.urls.ingest}/v1/ingest?table=usage`, eventsOf(...amounts));
  }

  /** Waits until the total is that of exactly these events. */
  async untilTotal(...amounts: number[]): Promise<void> {
    const body = { count: amounts.length, sum: { amount: amounts.reduce((sum, one) => sum + one) } };
    await eventually(async () => {
      const total = await ask(`${this.urls.fold}/v1/streams/${USAGE}/documents/all`);
      expect(total).toMatchObject({ documents: [{ fields: { body } }] });
    });
  }
}

/** An event's amount is also its id. With powers of two, a sum tells which events were counted. */
export const eventsOf = (...amounts: number[]): string =>
  JSON.stringify(amounts.map((amount) => ({ event_id: `e${amount}`, customer: 'ana', amount })));
