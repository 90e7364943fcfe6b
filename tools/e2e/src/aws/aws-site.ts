import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { eventually } from '../testing/eventually.ts';
import { ask } from '../testing/http.ts';
import { newSite, type ServiceName, type Site } from '../testing/launcher.ts';
import { start } from '../testing/lifetime-drill.ts';
import { closedAfterTest } from '../testing/lifetime-places.ts';
import { operatorCommand, type Said } from '../testing/operator-command.ts';
import type { ServiceProcess } from '../testing/service-process.ts';

export const USAGE = '0.usage';
const TABLE = { revision: 1, totals: { all: { by: ['customer'], sum: ['amount'] } } };

/** The three services and the command, with a table `usage` that has one total. */
export class AwsSite {
  readonly env: NodeJS.ProcessEnv;
  readonly urls: Site['urls'];
  readonly folder: string;
  readonly #running: ServiceProcess[] = [];

  private constructor({ env, urls, folder }: Site, settings: NodeJS.ProcessEnv) {
    const tables = path.join(folder, 'tables');
    this.env = { ...env, TIDEMARK_TABLES_DIR: tables, INGEST_DEDUPE_TIMEOUT_MS: '20000', ...settings };
    this.urls = urls;
    this.folder = folder;
    this.write('tables/0/tables/usage.json', JSON.stringify(TABLE));
  }

  static async create(settings: NodeJS.ProcessEnv): Promise<AwsSite> {
    const site = await newSite();
    closedAfterTest({ close: site.remove });
    return new AwsSite(site, settings);
  }

  /** Returns the path of the file. */
  write(name: string, text: string): string {
    const file = path.join(this.folder, name);
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(file, text);
    return file;
  }

  async start(ofRelay: NodeJS.ProcessEnv = {}): Promise<void> {
    const run = async (name: ServiceName, env = this.env) => this.#running.push((await start(name, env)).service);
    await run('relay', { ...this.env, ...ofRelay });
    await Promise.all([run('ingest'), run('fold-worker')]);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#running.splice(0).map((service) => service.stop()));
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
