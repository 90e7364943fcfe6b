import { strict as assert } from 'node:assert';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { buildRelease } from '@tidemark/tools-e2e/release';
import { type WrittenTotal, rollupName } from '@tidemark/tables';
import { LAST_RELEASE, type Server } from '@tidemark/tools-services';
import { readmeTotal, withRollups } from '../measure/readme-total.ts';
import { getJson, nodeServer, ownServer } from '../peers/processes.ts';
import { Events, type Ids, type Totals } from './events.ts';
import { Tenants } from './tenants.ts';

export type Store = 'embedded' | 'postgres';
type App = 'ingest' | 'relay' | 'fold-worker';

/** Takes events by POST. It has no servers until it is started. */
export interface System {
  readonly name: string;
  readonly servers: ReadonlyMap<string, Server>;
  /** All that it was sent. */
  readonly events: Events;
  readonly tenants: Tenants;
  /** Where events are posted. */
  readonly endpoint: string;
  start(): Promise<void>;
  /** Resolves when nothing is left to do for the events that were acknowledged, by default of all tenants. */
  finish(tenants?: readonly number[]): Promise<void>;
  /** Reads everything back, and throws unless it is what was sent. */
  verify(): Promise<void>;
  /** Also after a start that failed. */
  stop(): Promise<void>;
}

export interface Build {
  readonly name: string;
  /** Has the services in dist/apps. */
  readonly folder: string;
  /** Where the services write their profiles when they stop. */
  readonly profiles?: string | undefined;
  /** Its table has only the total itself. */
  readonly lacksRollups?: boolean;
  readonly lacksSummary?: boolean;
}

const streamOf = (tenant: number): string => `${tenant}.events`;
export const STREAM = streamOf(0);

const root = path.resolve(import.meta.dirname, '../../../..');
export const ADDRESSES = { ingest: 'INGEST_ADDR', relay: 'RELAY_ADDR', 'fold-worker': 'FOLD_ADDR' };
/** Room for a backlog of 10^6 events. */
export const QUEUE_BYTES = 2 ** 30;
const USAGE = readmeTotal('at', 'amount');
const FOLDED_WITHIN_MS = 600_000;

export async function thisBuild(profiles?: string, apps: readonly string[] = Object.keys(ADDRESSES)): Promise<Build> {
  const { bundle } = await import(path.join(root, 'tools/launcher/bundle.mjs'));
  for (const app of apps) await bundle(`apps/${app}`);
  return { name: 'Tidemark', folder: root, profiles };
}

export async function lastRelease(): Promise<Build> {
  return { name: `release ${LAST_RELEASE}`, folder: await buildRelease(LAST_RELEASE) };
}

/** The three services with their defaults, but for the size of the queue. Each tenant has the README's total. */
export class Tidemark implements System {
  readonly name: string;
  readonly servers = new Map<string, Server>();
  readonly events: Events;
  readonly tenants: Tenants;
  readonly #hasDocuments: boolean;
  readonly #totals: Record<string, WrittenTotal>;
  #tables: string | undefined;
  readonly #build: Build;
  readonly #store: Store;

  constructor(build: Build, store: Store, ids: Ids = 'random', hasDocuments = true, tenants = 1) {
    this.name = hasDocuments ? build.name : `${build.name} without documents`;
    this.events = new Events(ids);
    this.tenants = new Tenants(tenants);
    this.#hasDocuments = hasDocuments;
    this.#totals = build.lacksRollups ? { usage: USAGE } : withRollups(USAGE);
    if (build.lacksSummary) delete this.#totals[rollupName('usage', 'all')];
    this.#build = build;
    this.#store = store;
  }

  get endpoint(): string {
    return this.endpointOf('ingest');
  }

  endpointOf(app: App): string {
    return this.servers.get(app)!.endpoint;
  }

  async start(apps: readonly App[] = ['ingest', 'relay', 'fold-worker']): Promise<void> {
    this.#tables ??= writeTables(this.tenants, {
      totals: this.#totals,
      ...(!this.#hasDocuments && { documents: false }),
    });
    if (this.#store === 'postgres' && this.servers.size === 0)
      this.servers.set('Postgres', await ownServer('postgres'));
    for (const app of apps) this.servers.set(app, await this.#startService(app));
  }

  /** With embedded stores, do not end ingest, whose folder has the data. */
  async end(apps: readonly App[]): Promise<void> {
    for (const app of apps) {
      await endCleanly(this.servers.get(app)!);
      await this.servers.get(app)!.stop();
      this.servers.delete(app);
    }
  }

  async finish(tenants: readonly number[] = this.tenants.all): Promise<void> {
    for (const tenant of tenants) await this.#waitForFold(tenant);
  }

  async #waitForFold(tenant: number): Promise<void> {
    const url = `${this.#viewsUrl(tenant)}/watermark?min_seq=${this.tenants.eventsOf(tenant)}&wait=55`;
    const endsAtMs = performance.now() + FOLDED_WITHIN_MS;
    for (;;) {
      const answer = await fetch(url);
      const text = await answer.text();
      if (answer.status === 200) return;
      assert.ok(answer.status === 504 && performance.now() < endsAtMs, `the events are not folded: ${text}`);
    }
  }

  async verify(): Promise<void> {
    await Promise.all([
      this.events.verify(`${this.name}, log`, this.#logs()),
      this.#hasDocuments && this.events.verify(`${this.name}, documents`, this.#documents('events')),
    ]);
    for (const [name, { by }] of Object.entries(this.#totals)) await this.#verifyTotal(name, by.includes('customer'));
  }

  async #verifyTotal(name: string, hasCustomers: boolean): Promise<void> {
    const totals: Totals = new Map();
    for await (const page of this.#documents(name))
      for (const text of page) {
        const { customer, count, sum } = JSON.parse(text) as {
          customer: string;
          count: number;
          sum: { amount: number };
        };
        const [countBefore, centsBefore] = totals.get(customer) ?? [0, 0];
        totals.set(customer, [countBefore + count, centsBefore + Math.round(100 * sum.amount)]);
      }
    const message = `${this.name}: the total ${name} is wrong`;
    if (hasCustomers) assert.deepEqual(totals, this.events.totals, message);
    else assert.deepEqual(addUp(totals), addUp(this.events.totals), message);
  }

  async stop(): Promise<void> {
    for (const [name, server] of [...this.servers].toReversed()) {
      if (this.#build.profiles !== undefined && name in ADDRESSES) await endCleanly(server);
      await server.stop();
    }
    if (this.#tables !== undefined) rmSync(this.#tables, { recursive: true });
  }

  #startService(app: App): Promise<Server> {
    const { folder, profiles } = this.#build;
    const [database, ingest] = [this.servers.get('Postgres'), this.servers.get('ingest')];
    return nodeServer(path.join(folder, 'dist/apps', app, 'main.js'), (port) => ({
      [ADDRESSES[app]]: `127.0.0.1:${port}`,
      TIDEMARK_TABLES_DIR: this.#tables!,
      ...(app === 'ingest' && { INGEST_QUEUE_BYTES: String(QUEUE_BYTES) }),
      ...(database && { TIDEMARK_STORE: 'postgres', DATABASE_URL: database.endpoint }),
      ...(ingest && { TIDEMARK_DATA: path.join(ingest.folder, 'data') }),
      ...(profiles && {
        NODE_OPTIONS: `--cpu-prof --cpu-prof-dir="${path.resolve(profiles, this.#store, this.name, app)}"`,
      }),
    }));
  }

  #viewsUrl(tenant: number): string {
    return `${this.endpointOf('fold-worker')}/v1/streams/${streamOf(tenant)}`;
  }

  async *#logs(): AsyncIterable<readonly string[]> {
    for (const tenant of this.tenants.all) yield* this.events.inOrder(this.#log(tenant));
  }

  async *#log(tenant: number): AsyncIterable<string[]> {
    for (let since = 0; ;) {
      const url = `${this.endpointOf('relay')}/streams/${streamOf(tenant)}/ops?since=${since}&limit=10000`;
      const { ops, next } = await getJson<{ ops: { value: string }[]; next: number }>(url);
      if (next === since) return;
      yield ops.map(({ value }) => value);
      since = next;
    }
  }

  async *#documents(kind: string): AsyncIterable<string[]> {
    for (const tenant of this.tenants.all) yield* this.#tenantDocuments(tenant, kind);
  }

  async *#tenantDocuments(tenant: number, kind: string): AsyncIterable<string[]> {
    const list = `${this.#viewsUrl(tenant)}/documents/${kind}?limit=1000`;
    for (let url = list; ;) {
      const page = await getJson<{ documents: { fields: { body: unknown } }[]; next: string | null }>(url);
      yield page.documents.map(({ fields }) => JSON.stringify(fields.body));
      if (page.next === null) return;
      url = `${list}&after=${encodeURIComponent(page.next)}`;
    }
  }
}

/** The same services without documents. At a steady rate, their events are sent through the client's meter. */
export class MeteredTidemark extends Tidemark {
  override readonly name: string = 'through the meter';

  constructor(build: Build, store: Store) {
    super(build, store, 'random', false);
  }
}

/** Returns a new folder of tables. */
function writeTables(tenants: Tenants, table: object): string {
  const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-tables-'));
  for (const tenant of tenants.all) {
    mkdirSync(path.join(folder, `${tenant}/tables`), { recursive: true });
    writeFileSync(path.join(folder, `${tenant}/tables/events.json`), JSON.stringify(table));
  }
  return folder;
}

/** Only then a service releases its leases, and Node writes a profile. */
export async function endCleanly(server: Server): Promise<void> {
  if (server.pid !== undefined) process.kill(server.pid, 'SIGTERM');
  while (server.pid !== undefined) await sleep(20);
}

/** See table-server.ts. */
export class Baseline implements System {
  readonly name: string;
  readonly servers = new Map<string, Server>();
  readonly events: Events;
  readonly tenants = new Tenants(1);
  readonly #hasTotal: boolean;
  readonly #store: Store;

  constructor(store: Store, ids: Ids, hasTotal: boolean) {
    this.name = hasTotal ? 'table with a total' : 'bare table';
    this.events = new Events(ids);
    this.#hasTotal = hasTotal;
    this.#store = store;
  }

  get endpoint(): string {
    return this.servers.get('server')!.endpoint;
  }

  async start(): Promise<void> {
    const database = this.#store === 'postgres' ? await ownServer('postgres') : undefined;
    if (database) this.servers.set('Postgres', database);
    const env = (port: number) => ({
      PORT: String(port),
      TOTAL: this.#hasTotal ? '1' : '',
      ...(database && { DATABASE_URL: database.endpoint }),
    });
    this.servers.set('server', await nodeServer(path.join(import.meta.dirname, 'table-server.ts'), env));
  }

  async finish(): Promise<void> {}

  async verify(): Promise<void> {
    await this.events.verify(this.name, this.events.inOrder(this.#rows()));
    if (!this.#hasTotal) return;
    const rows = await getJson<Record<'customer' | 'count' | 'cents', string>[]>(`${this.endpoint}/totals`);
    const totals = new Map(rows.map(({ customer, count, cents }) => [customer, [Number(count), Number(cents)]]));
    assert.deepEqual(totals, this.events.totals, `${this.name}: the totals are wrong`);
  }

  async stop(): Promise<void> {
    for (const server of [...this.servers.values()].toReversed()) await server.stop();
  }

  async *#rows(): AsyncIterable<string[]> {
    for (let after = 0; ;) {
      const rows = await getJson<{ seq: number; body: string }[]>(`${this.endpoint}/events?after=${after}`);
      if (rows.length === 0) return;
      yield rows.map(({ body }) => body);
      after = rows.at(-1)!.seq;
    }
  }
}

function addUp(totals: Totals): { count: number; cents: number } {
  const sum = { count: 0, cents: 0 };
  for (const [count, cents] of totals.values()) {
    sum.count += count;
    sum.cents += cents;
  }
  return sum;
}
