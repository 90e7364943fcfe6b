import { strict as assert } from 'node:assert';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Server } from '@tidemark/tools-services';
import { nodeServer } from '../peers/processes.ts';
import { Database } from './database.ts';

export type App = 'ingest' | 'relay' | 'fold-worker';

export const APPS: readonly App[] = ['ingest', 'relay', 'fold-worker'];
export const ROOT = path.resolve(import.meta.dirname, '../../../..');

export const ADDRESSES = { ingest: 'INGEST_ADDR', relay: 'RELAY_ADDR', 'fold-worker': 'FOLD_ADDR' };
const RULES = '{"rules":[{"streams":["*"],"age":"30d","then":"delete"}]}';
const WRITERS = 8;

/** The streams are as if the first had been written and folded many times over, but for their documents. */
const copies = (streams: number): string[] => [
  copied('stream_ops', 'stream_id', streams),
  copied('view_marks', 'stream', streams),
  'VACUUM ANALYZE',
];

const copied = (table: string, column: string, streams: number): string => `
  INSERT INTO ${table} SELECT copied.*
  FROM ${table} one, generate_series(1, ${streams}) n, jsonb_populate_record(one, jsonb_build_object('${column}', 'idle-' || n)) copied
  WHERE one.${column} = 't0.events'`;

/** Replicas of the three services on a database of their own. Each tenant has one table. */
export class Deployment {
  static readonly #all: Deployment[] = [];
  readonly database: Database;
  readonly tenants: readonly string[];
  readonly replicas: Record<App, Server[]> = { ingest: [], relay: [], 'fold-worker': [] };
  /** The setting that gives a relay a rule for all streams. */
  readonly retention: Readonly<Record<string, string>>;
  readonly #tables: string;
  /** Ops that the log must have. */
  #ops = 0;
  #events = 0;

  private constructor(database: Database, folder: string, tenants: number) {
    this.database = database;
    this.tenants = Array.from({ length: tenants }, (_, nth) => `t${nth}`);
    this.#tables = path.join(folder, 'tables');
    for (const tenant of this.tenants) {
      mkdirSync(path.join(this.#tables, tenant, 'tables'), { recursive: true });
      writeFileSync(path.join(this.#tables, tenant, 'tables/events.json'), '{}');
    }
    const rules = path.join(folder, 'retention.json');
    writeFileSync(rules, RULES);
    this.retention = { RELAY_RETENTION_FILE: rules };
  }

  /** With one replica of each service, and a folded event of each tenant. */
  static async start(postgres: Server, name: string, tenants: number): Promise<Deployment> {
    const deployment = new Deployment(await Database.make(postgres, name), path.join(postgres.folder, name), tenants);
    Deployment.#all.push(deployment);
    await Promise.all(APPS.map((app) => deployment.add(app)));
    await deployment.post(1);
    await deployment.folded();
    return deployment;
  }

  /** Stops what a part that failed has left running. */
  static async stopAll(): Promise<void> {
    for (const deployment of Deployment.#all.splice(0)) await deployment.stop(...APPS);
  }

  get env(): Record<string, string> {
    return { TIDEMARK_STORE: 'postgres', DATABASE_URL: this.database.url };
  }

  async add(app: App, count = 1, settings: Readonly<Record<string, string>> = {}): Promise<void> {
    const start = () =>
      nodeServer(path.join(ROOT, 'dist/apps', app, 'main.js'), (port) => ({
        ...this.env,
        TIDEMARK_TABLES_DIR: this.#tables,
        [ADDRESSES[app]]: `127.0.0.1:${port}`,
        ...settings,
      }));
    this.replicas[app].push(...(await Promise.all(Array.from({ length: count }, start))));
  }

  /** Kills all their replicas. */
  async stop(...apps: App[]): Promise<void> {
    await Promise.all(apps.flatMap((app) => this.replicas[app].splice(0)).map((server) => server.stop()));
  }

  /** The address of a replica, as a balancer takes them in turn. */
  url(app: App, turn = 0): string {
    const servers = this.replicas[app];
    return servers[turn % servers.length]!.endpoint;
  }

  /** Adds streams of one folded op. Call it right after `start`, while no fold-worker runs. */
  async addIdleStreams(streams: number): Promise<void> {
    for (const statement of copies(streams)) await this.database.run(statement);
    this.#ops += streams;
  }

  /** Gives the idle streams what a retention run has noted of their original. Call the run before `addIdleStreams`. */
  async copyLifetime(streams: number): Promise<void> {
    await this.database.run(`
      INSERT INTO stream_lifetimes (stream_id, version, purged, state)
      SELECT 'idle-' || n, version, purged, state FROM stream_lifetimes, generate_series(1, ${streams}) n
      WHERE stream_id = 't0.events'`);
    assert.equal(await this.database.run('SELECT count(*) FROM stream_lifetimes'), streams + this.tenants.length);
  }

  /** Posts a batch of events of about 300 bytes for each tenant, and returns how many they were. */
  async post(batchEvents: number): Promise<number> {
    const turns = this.tenants.entries();
    const writer = async (): Promise<void> => {
      for (const [turn, tenant] of turns) {
        const events = Array.from({ length: batchEvents }, () => ({
          event_id: `e${this.#events++}`,
          text: 'x'.repeat(270),
        }));
        const answer = await postJson(`${this.url('ingest', turn)}/v1/ingest?table=events`, events, {
          'x-tenant-id': tenant,
        });
        assert.equal(((await answer.json()) as { succeeded: number }).succeeded, batchEvents);
      }
    };
    await Promise.all(Array.from({ length: WRITERS }, writer));
    this.#ops += batchEvents * this.tenants.length;
    return batchEvents * this.tenants.length;
  }

  /**
   * Pushes an op to one of ten streams, and returns the milliseconds until a fold-worker serves its value. Each stream
   * is read at the workers in turn, so as often at its owner as at another.
   */
  async pushToDocument(turn: number): Promise<number> {
    const stream = `live-${turn % 10}`;
    const nth = ++this.#ops;
    const target = { target_kind: 'item', target_id: 'i', field: 'title', op_type: 'set' };
    const op = {
      envelope_version: 1,
      op_id: `o${nth}`,
      lamport: nth,
      site: 1,
      ...target,
      value: `${nth}`,
      author: 'bench',
      wall_clock: new Date().toISOString(),
    };
    const startedAtMs = performance.now();
    const pushed = await postJson(`${this.url('relay', turn)}/streams/${stream}/ops`, { ops: [op] });
    await pushed.text();
    const query = `min_seq=${pushed.headers.get('tidemark-seq')}&wait=55`;
    const worker = this.url('fold-worker', Math.floor(turn / 10));
    const answer = await fetch(`${worker}/v1/streams/${stream}/documents/item/i?${query}`);
    const { fields } = (await answer.json()) as { fields?: { title: unknown } };
    assert.equal(String(fields?.title), op.value);
    return performance.now() - startedAtMs;
  }

  /** Resolves when the watermarks have passed as many ops as were sent. */
  folded(): Promise<void> {
    return this.database.reaches(this.#ops, `SELECT sum(folded_through) FROM view_marks WHERE role = 'shown'`);
  }

  /** Checks that log and views have each event once, and stops everything. */
  async verifyAndEnd(): Promise<void> {
    const { database } = this;
    await this.folded();
    assert.equal(await database.run('SELECT count(*) FROM stream_ops'), this.#ops);
    const logged = `SELECT count(DISTINCT value) FROM stream_ops WHERE stream_id LIKE '%.events'`;
    const documents = `SELECT count(DISTINCT (stream, id)) FROM view_cells WHERE stream LIKE '%.events'`;
    assert.deepEqual([await database.run(logged), await database.run(documents)], [this.#events, this.#events]);
    await this.stop(...APPS);
    await database.close();
  }
}

export async function postJson(url: string, body: object, headers: Record<string, string> = {}): Promise<Response> {
  const init = {
    method: 'POST',
    body: JSON.stringify(body),
    headers: { 'content-type': 'application/json', ...headers },
  };
  const answer = await fetch(url, init);
  if (answer.status !== 200) throw new Error(`${url}: ${answer.status} ${await answer.text()}`);
  return answer;
}

/** The value of a metric without labels. */
export async function metricOf({ endpoint }: Server, name: string): Promise<number> {
  const text = await (await fetch(`${endpoint}/metrics`)).text();
  const value = new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, 'm').exec(text)?.[1];
  if (value === undefined) throw new Error(`${endpoint} has no metric ${name}`);
  return Number(value);
}
