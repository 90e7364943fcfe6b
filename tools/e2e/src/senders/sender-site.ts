import { hash } from 'node:crypto';
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Op } from '@tidemark/wire';
import { ask } from '../testing/http.ts';
import { type ServiceName, type Site, newSite } from '../testing/launcher.ts';
import { ServiceProcess } from '../testing/service-process.ts';
import { opsOf } from '../testing/whole-path.ts';
import { LosingProxy } from './losing-proxy.ts';

/** May write to every table, and see the state of ingest. */
export const TOKEN = 'tdm_the-write-key-of-the-test';

const WRITER = {
  name: 'sender',
  hash: `sha256:${hash('sha256', TOKEN)}`,
  grants: [{ actions: ['write', 'observe'], tenants: '*' }],
};

/** Built services for senders: ingest requires tokens, and a proxy stands before it. */
export class SenderSite {
  readonly site: Site;
  readonly proxy: LosingProxy;
  readonly #settings: NodeJS.ProcessEnv;
  readonly #services = new Map<ServiceName, ServiceProcess>();

  private constructor(site: Site, settings: NodeJS.ProcessEnv) {
    this.site = site;
    this.proxy = new LosingProxy(() => site.urls.ingest);
    this.#settings = { TIDEMARK_TABLES_DIR: path.join(site.folder, 'tables'), ...settings };
  }

  static async create(settings: NodeJS.ProcessEnv = {}): Promise<SenderSite> {
    const created = new SenderSite(await newSite(), settings);
    created.write('tokens.json', { tokens: [WRITER] });
    await created.proxy.listen();
    return created;
  }

  /** Replaces a file in the folder of the site in one step. */
  write(name: string, content: string | object): void {
    const file = path.join(this.site.folder, name);
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(`${file}~`, typeof content === 'string' ? content : JSON.stringify(content));
    renameSync(`${file}~`, file);
  }

  /** The same, and waits until ingest has read it. `message` is what its log then says. */
  async change(name: string, content: string | object, message = 'tenant settings loaded'): Promise<string> {
    const sinceMs = Date.now();
    this.write(name, content);
    const isNews = (line: Record<string, unknown>) =>
      String(line['message']).startsWith(message) && new Date(line['time'] as string).getTime() >= sinceMs;
    return JSON.stringify(await this.service('ingest').logs(isNews));
  }

  async start(...names: ServiceName[]): Promise<void> {
    const tokens = { TIDEMARK_AUTH: 'tokens', TIDEMARK_TOKENS_FILE: path.join(this.site.folder, 'tokens.json') };
    const ofIngest = { ...tokens, TIDEMARK_LOG_LEVEL: 'debug', INGEST_DEDUPE_LEASE_SECS: '5' };
    const starts = names.map((name) => {
      const env = { ...this.site.env, ...this.#settings, ...(name === 'ingest' && ofIngest) };
      this.#services.set(name, new ServiceProcess(name, env));
      return this.service(name).listening();
    });
    await Promise.all(starts);
  }

  service(name: ServiceName): ServiceProcess {
    const service = this.#services.get(name);
    if (service === undefined) throw new Error(`${name} was not started`);
    return service;
  }

  /** The address for the sender of a table, through the proxy. */
  address(table: string, tenant = '0'): string {
    return `${this.proxy.url}/v1/in/${tenant}/${table}`;
  }

  /** The ops of a stream, when the relay has emptied all queues. */
  async ops(stream: string): Promise<Op[]> {
    const { pending } = await ask<{ pending: number }>(`${this.site.urls.relay}/v1/intake?wait=25`);
    if (pending > 0) throw new Error(`${pending} events are still queued`);
    return opsOf(this.site, stream);
  }

  async records<T = Record<string, unknown>>(stream: string): Promise<T[]> {
    return (await this.ops(stream)).map(({ value }) => JSON.parse(value ?? 'null') as T);
  }

  async end(): Promise<void> {
    this.proxy.close();
    await Promise.all([...this.#services.values()].map((service) => service.destroy()));
    this.site.remove();
  }
}
