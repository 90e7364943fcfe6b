import { strict as assert } from 'node:assert';
import { randomUUID } from 'node:crypto';
import { until } from '@tidemark/kernel/testing';
import pg from 'pg';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { SECRET } from '../testing/receiver.ts';

export type RowsByTable = Readonly<Record<string, number>>;

/** Index entries count also if their row is dead or filtered out. */
const ROWS_READ = `
  SELECT relname AS name,
    seq_tup_read + coalesce((SELECT sum(idx_tup_read) FROM pg_stat_user_indexes WHERE relid = tables.relid), 0) AS rows
  FROM pg_stat_user_tables AS tables`;

/** The services' sessions, without those that only wait for notifications. */
const SESSIONS = `
  pg_stat_activity
  WHERE datname = current_database() AND starts_with(application_name, 'tidemark') AND NOT starts_with(query, 'LISTEN')`;

/** The three services on a Postgres database of their own, whose rows the test counts. */
export class CountedSite extends Deployment {
  async create(): Promise<void> {
    const name = `growth_${randomUUID().slice(0, 8)}`;
    this.set({ DATABASE_URL: this.servers.postgres });
    await this.sql(`CREATE DATABASE ${name}`);
    this.set({
      TIDEMARK_STORE: 'postgres',
      DATABASE_URL: new URL(name, this.servers.postgres).href,
      TIDEMARK_TABLES_DIR: `${this.folder}/tables`,
      RELAY_RETENTION_FILE: `${this.folder}/retention.json`,
      RELAY_WEBHOOKS_FILE: `${this.folder}/webhooks.json`,
      RELAY_RETENTION_SECS: '1',
      FOLD_SWEEP_SECS: '10',
    });
    this.write('retention.json', { rules: [] });
    this.write('webhooks.json', { webhooks: [] });
    await this.receiver.listen();
  }

  /** Runs a command whose arguments have no spaces. */
  command(line: string): Promise<string> {
    return this.tidemark(...line.split(' '));
  }

  addWebhook(stream: string, from: number): void {
    const webhook = { name: 'crm', stream, url: `${this.receiver.url}/crm`, secret_file: 'secret', from };
    this.write('secret', SECRET);
    this.write('webhooks.json', { webhooks: [webhook] });
  }

  /** Runs the statements in a session of their own. */
  async sql<Row extends object>(text: string): Promise<Row[]> {
    const client = await this.#connect();
    const result = await client.query<Row>(text).finally(() => client.end());
    return result.rows;
  }

  async untilSql(condition: string): Promise<void> {
    const client = await this.#connect();
    const check = async () => assert.equal((await client.query(`SELECT WHERE ${condition}`)).rowCount, 1, condition);
    await untilPasses(check).finally(() => client.end());
  }

  /** Keeps Postgres from skipping or removing the rows that `work` deletes, as a running pg_dump does. */
  async besideSnapshot(work: () => Promise<unknown>): Promise<void> {
    const client = await this.#connect();
    await client.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
    await work().finally(() => client.end());
  }

  async rowsStored(): Promise<RowsByTable> {
    const tables = await this.sql<{ relname: string }>('SELECT relname FROM pg_stat_user_tables');
    const counts = tables.map(({ relname }) => `SELECT '${relname}' AS name, count(*) AS rows FROM ${relname}`);
    return this.#countByTable(counts.join(' UNION ALL '));
  }

  /** The rows that Postgres reads during `work`, also for the services' background tasks. */
  async rowsRead(work: () => Promise<unknown>): Promise<RowsByTable> {
    await this.#endSessions();
    const before = await this.#countByTable(ROWS_READ);
    await work();
    await this.#endSessions();
    const after = await this.#countByTable(ROWS_READ);
    return Object.fromEntries(Object.entries(after).map(([table, rows]) => [table, rows - (before[table] ?? 0)]));
  }

  /** A session may keep its counts to itself until it ends. Each is ended while idle, and the services reconnect. */
  async #endSessions(): Promise<void> {
    const client = await this.#connect();
    const pids = (await client.query(`SELECT pid FROM ${SESSIONS}`)).rows.map(({ pid }) => pid);
    const end = `SELECT CASE WHEN state = 'idle' THEN pg_terminate_backend(pid) END FROM ${SESSIONS} AND pid = ANY ($1)`;
    await until(async () => (await client.query(end, [pids])).rowCount === 0).finally(() => client.end());
  }

  async #countByTable(text: string): Promise<RowsByTable> {
    const counts = await this.sql<{ name: string; rows: string }>(text);
    return Object.fromEntries(counts.map(({ name, rows }) => [name, Number(rows)]));
  }

  async #connect(): Promise<pg.Client> {
    const client = new pg.Client({ connectionString: this.env.DATABASE_URL });
    // The next query fails too, and says more.
    client.on('error', () => {});
    await client.connect();
    return client;
  }
}
