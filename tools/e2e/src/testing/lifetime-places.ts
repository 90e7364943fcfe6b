import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { Place } from '@tidemark/lifetime/testing';
import { connectPostgres } from '@tidemark/op-store/postgres';
import { MARK_AS_COPY } from '@tidemark/op-store/sqlite';
import { connectSqliteInline } from '@tidemark/op-store/sqlite/testing';
import { systemClock, systemRandom, systemSleeper } from '@tidemark/service-kit/system';
import Database from 'better-sqlite3';
import pg from 'pg';

const afterTest: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of afterTest.splice(0).reverse()) await end();
});

export function closedAfterTest<T extends { close(): unknown }>(opened: T): T {
  afterTest.push(() => opened.close());
  return opened;
}

export function newFolder(): string {
  const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-lifetime-'));
  afterTest.push(() => rmSync(folder, { recursive: true }));
  return folder;
}

export function sqlitePlace(file = path.join(newFolder(), 'relay.sqlite')): Place & { readonly file: string } {
  const sql = async (text: string) => void new Database(file).exec(text).close();
  return {
    file,
    sql,
    open: async (clock) => closedAfterTest(await connectSqliteInline(file, clock)),
    empty: async () => sqlitePlace(),
    async copy() {
      const copy = sqlitePlace();
      await sql(`VACUUM INTO '${copy.file}'`);
      await copy.sql(MARK_AS_COPY);
      return copy;
    },
  };
}

/** Answers its URL. */
export async function newDatabase(endpoint: string): Promise<string> {
  const name = `lifetime_${randomUUID().replaceAll('-', '')}`;
  const client = new pg.Client({ connectionString: endpoint });
  await client.connect();
  await client.query(`CREATE DATABASE ${name}`);
  afterTest.push(() => client.query(`DROP DATABASE ${name} WITH (FORCE)`).finally(() => client.end()));
  return Object.assign(new URL(endpoint), { pathname: name }).href;
}

const LOG_TABLES = ['stream_ops', 'stream_erasures', 'stream_lifetimes', 'stream_segments', 'cut_ops', 'log_lifetime'];

/** A new schema. Its copy has the same rows in new tables, as a restored dump has. */
export async function postgresPlace(
  endpoint: string,
): Promise<Place & { readonly url: string; readonly schema: string }> {
  const schema = `lifetime_${randomUUID().replaceAll('-', '')}`;
  const address = new URL(endpoint);
  address.searchParams.set('sslmode', 'disable');
  address.searchParams.set('options', `-c search_path=${schema}`);
  const url = address.href;
  const client = new pg.Client({ connectionString: url });
  await client.connect();
  const sql = async (text: string) => void (await client.query(text));
  await sql(`CREATE SCHEMA ${schema}`);
  afterTest.push(() => sql(`DROP SCHEMA ${schema} CASCADE`).finally(() => client.end()));
  return {
    ...{ url, schema, sql },
    open: async (clock) =>
      closedAfterTest(await connectPostgres({ url, clock, sleeper: systemSleeper, random: systemRandom, warn() {} })),
    empty: () => postgresPlace(endpoint),
    async copy() {
      const copy = await postgresPlace(endpoint);
      await (await copy.open(systemClock)).lifetime.enable();
      const rows = LOG_TABLES.map(
        (table) => `DELETE FROM ${table}; INSERT INTO ${table} SELECT * FROM ${schema}.${table};`,
      );
      await copy.sql(`${rows.join('')} ALTER TABLE stream_lifetimes ALTER number RESTART 1000`);
      return copy;
    },
  };
}
