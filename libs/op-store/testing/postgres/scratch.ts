import { randomUUID } from 'node:crypto';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { openPostgres, type PostgresConnection } from '@tidemark/driver/postgres';
import { closeAfterTest } from '@tidemark/driver/postgres/testing';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import type { Op } from '@tidemark/wire';
import pg from 'pg';
import { cellsOf, OP_COLUMN_NAMES, OP_COLUMNS } from '../../op-columns.ts';
import type { SharedStore } from '../processes.ts';
import { CHANGED } from '../../postgres/changes.ts';
import { connectPostgres, type PostgresOptions, type PostgresStores, WRITER } from '../../postgres/index.ts';
import { ABOVE } from '../../postgres/read.ts';
import { HEAD, LIST } from '../../postgres/streams.ts';

/** A schema or database for one or more tests, with everything that was opened on it. */
export class Scratch {
  readonly name = `scratch_${randomUUID().replaceAll('-', '')}`;
  readonly time = new ManualTime();
  readonly warnings: string[] = [];
  readonly #endpoint: string;
  #url: URL;
  #kind: 'SCHEMA' | 'DATABASE' = 'SCHEMA';
  #made = false;
  #opened: { close(): Promise<void> }[] = [];
  #clients: pg.Client[] = [];

  constructor(endpoint: string) {
    this.#endpoint = endpoint;
    this.#url = new URL(endpoint);
    this.#url.searchParams.set('sslmode', 'disable');
    this.#url.searchParams.set('options', `-c search_path=${this.name}`);
  }

  static async inDatabase(endpoint: string, options = ''): Promise<Scratch> {
    const scratch = new Scratch(endpoint);
    scratch.#kind = 'DATABASE';
    scratch.#url.searchParams.delete('options');
    scratch.#url.pathname = `/${scratch.name}`;
    return scratch.make(options);
  }

  async make(options = ''): Promise<this> {
    await this.#once(`CREATE ${this.#kind} ${this.name} ${options}`);
    return this;
  }

  get url(): string {
    return this.#url.href;
  }

  /** The same database by another way in. */
  through(endpoint: string): string {
    const url = new URL(this.url);
    url.port = new URL(endpoint).port;
    return url.href;
  }

  async open(options: Partial<PostgresOptions> = {}): Promise<PostgresStores> {
    const { url, time } = this;
    const warn = (message: string): void => void this.warnings.push(message);
    const random = new SeededRandom(this.#opened.length);
    const dependencies = { url, clock: time, sleeper: time, random, warn, poolMax: 4 };
    const stores = closeAfterTest(await connectPostgres({ ...dependencies, ...options }));
    this.#opened.push(stores);
    return stores;
  }

  /** What the ports are made of, on tables that are there. */
  async connection(): Promise<PostgresConnection> {
    await (await this.open()).close();
    const options = { url: this.url, poolMax: 1, acquireTimeoutMs: 10_000, lockTimeoutMs: 1000, warn: () => {} };
    const connection = await openPostgres(options, WRITER, async (opened: PostgresConnection) => opened);
    this.#opened.push(connection);
    return connection;
  }

  /** A connection past the adapter. */
  async client(connectionString = this.url): Promise<pg.Client> {
    const client = new pg.Client({ connectionString });
    client.on('error', () => {});
    await client.connect();
    this.#clients.push(client);
    return client;
  }

  /** Puts an op at a seq past the adapter, as an older writer would have left it. */
  async plant(stream: string, seq: bigint, op: Op): Promise<void> {
    await (await this.open()).close();
    const places = OP_COLUMNS.map((_, i) => `$${i + 3}`).join(', ');
    const sql = `INSERT INTO stream_ops (stream_id, seq, ${OP_COLUMN_NAMES}) VALUES ($1, $2, ${places})`;
    await (await this.client()).query(sql, [stream, seq, ...cellsOf([op])]);
  }

  /** For other processes, which may reach it by another URL. */
  shared(url = this.url): SharedStore {
    return {
      script: `
        import { connectPostgres } from '${pathToFileURL(path.join(__dirname, '../../postgres/index.ts')).href}';
        const stores = await connectPostgres({ url: place, clock, random, sleeper, warn: () => {} });`,
      place: url,
      open: () => this.open({ lockTimeoutMs: 2000 }),
    };
  }

  /** Closes what was opened, and removes every row. */
  async empty(): Promise<void> {
    await this.closeAll();
    if (!this.#made) await (await this.open()).close();
    this.#made = true;
    const tables = ['stream_ops', 'stream_changes', 'stream_erasures', 'prefix_claims', 'machine_presence'];
    const emptying = tables.map((table) => `DELETE FROM ${table}`);
    await (await this.client()).query(`${emptying.join(';')}; DROP TABLE IF EXISTS stream_consumers, consumer_relays`);
  }

  async closeAll(): Promise<void> {
    const [opened, clients] = [this.#opened, this.#clients];
    [this.#opened, this.#clients] = [[], []];
    await Promise.all([...opened.map((stores) => stores.close()), ...clients.map((client) => client.end())]);
  }

  async remove(): Promise<void> {
    await this.closeAll();
    await this.#once(`DROP ${this.#kind} ${this.name} ${this.#kind === 'SCHEMA' ? 'CASCADE' : 'WITH (FORCE)'}`);
  }

  async #once(sql: string): Promise<void> {
    const client = new pg.Client({ connectionString: this.#endpoint });
    client.on('error', () => {});
    await client.connect();
    await client.query(sql);
    await client.end();
  }
}

/** How the server goes about the statements of reads, in a database with some ops. */
export async function plans(client: pg.Client): Promise<string[]> {
  // Otherwise a table of a few rows is scanned although it has indexes.
  await client.query('ANALYZE stream_ops; ANALYZE stream_changes; SET enable_seqscan = off; SET enable_sort = off');
  const snapshot = '1:1:';
  const statements: [string, unknown[]][] = [
    [ABOVE, ['a', 10n, 10, 1000]],
    [LIST, ['a', 10]],
    [CHANGED, [snapshot, '0', '', 10]],
    [`SELECT ${HEAD('$1')}`, ['a']],
  ];
  const found: string[] = [];
  for (const [text, values] of statements) {
    const { rows } = await client.query(`EXPLAIN ${text}`, values);
    const plan = rows.map((row) => row['QUERY PLAN']).join('\n');
    // This one orders the few ranges of the index that it has read, each up to the limit.
    found.push(text === CHANGED ? plan.replace(/Sort.*\n *Sort Key/, '') : plan);
  }
  return found;
}
