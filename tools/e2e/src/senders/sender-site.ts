import { hash } from 'node:crypto';
import type { Op } from '@tidemark/wire';
import { Fixture } from '../testing/fixture.ts';
import { ask } from '../testing/http.ts';
import type { ServiceName } from '../testing/launcher.ts';
import { opsOf } from '../testing/whole-path.ts';
import { LosingProxy } from './losing-proxy.ts';

/** May post to every table, and see the state of ingest. */
export const TOKEN = 'tdm_the-write-key-of-the-test';

const WRITER = {
  name: 'sender',
  hash: `sha256:${hash('sha256', TOKEN)}`,
  grants: [{ actions: ['insert', 'observe'], tenants: '*' }],
};

/** Built services for senders: ingest requires tokens, and a proxy stands before it. */
export class SenderSite extends Fixture {
  readonly proxy: LosingProxy = new LosingProxy(() => this.urls.ingest);

  static async create(settings: NodeJS.ProcessEnv = {}): Promise<SenderSite> {
    const site = new SenderSite();
    await site.useFixedPorts(settings);
    site.write('tokens.json', { tokens: [WRITER] });
    await site.proxy.listen();
    return site;
  }

  /** Replaces a file, and waits until ingest has read it. `message` is what its log then says. */
  async change(name: string, content: string | object, message = 'tenant settings loaded'): Promise<string> {
    const sinceMs = Date.now();
    this.write(name, content);
    const isNews = (line: Record<string, unknown>) =>
      String(line['message']).startsWith(message) && new Date(line['time'] as string).getTime() >= sinceMs;
    return JSON.stringify(await this.service('ingest').logs(isNews));
  }

  async start(...names: ServiceName[]): Promise<void> {
    const tokens = { TIDEMARK_AUTH: 'tokens', TIDEMARK_TOKENS_FILE: this.path('tokens.json') };
    const ofIngest = { ...tokens, TIDEMARK_LOG_LEVEL: 'debug', INGEST_DEDUPE_LEASE_SECS: '5' };
    const tables = { TIDEMARK_TABLES_DIR: this.path('tables') };
    await Promise.all(names.map((name) => this.launch(name, { ...tables, ...(name === 'ingest' && ofIngest) })));
  }

  /** The address for the sender of a table, through the proxy. */
  address(table: string, tenant = '0'): string {
    return `${this.proxy.url}/v1/in/${tenant}/${table}`;
  }

  /** The ops of a stream, when the relay has emptied all queues. */
  async ops(stream: string): Promise<Op[]> {
    const { pending } = await ask<{ pending: number }>(`${this.urls.relay}/v1/intake?wait=25`);
    if (pending > 0) throw new Error(`${pending} events are still queued`);
    return opsOf(this, stream);
  }

  async records<T = Record<string, unknown>>(stream: string): Promise<T[]> {
    return (await this.ops(stream)).map(({ value }) => JSON.parse(value ?? 'null') as T);
  }

  override async remove(): Promise<void> {
    this.proxy.close();
    await super.remove();
  }
}
