import path from 'node:path';
import Sqlite from 'better-sqlite3';
import pg from 'pg';
import type { Calls, Site } from './site.ts';

/** The table `events` with a covering index, in the same kind of database as a site. */
export interface PlainTable {
  sql(text: string): Promise<unknown[][]>;
  close(): Promise<void>;
}

const INSERT_ROWS = 10_000;

export async function createPlainTable({ folder, postgres }: Site, calls: Calls): Promise<PlainTable> {
  const table = postgres ? await connectPostgres(postgres.endpoint) : openSqlite(path.join(folder, 'events.sqlite'));
  await table.sql('CREATE TABLE events (customer text, day text, cents integer)');
  for (let first = 0; first < calls.count; first += INSERT_ROWS) {
    const some = Array.from({ length: Math.min(INSERT_ROWS, calls.count - first) }, (_, nth) => calls.at(first + nth));
    const rows = some.map(({ customer, time, cents }) => `('${customer}', '${time.slice(0, 10)}', ${cents})`);
    await table.sql(`INSERT INTO events VALUES ${rows.join()}`);
  }
  await table.sql('CREATE INDEX by_customer ON events (customer, day, cents)');
  await table.sql('VACUUM');
  await table.sql('ANALYZE');
  return table;
}

function openSqlite(file: string): PlainTable {
  const database = new Sqlite(file);
  return {
    async sql(text) {
      const statement = database.prepare<[], unknown[]>(text);
      if (statement.reader) return statement.raw().all();
      statement.run();
      return [];
    },
    close: async () => void database.close(),
  };
}

async function connectPostgres(url: string): Promise<PlainTable> {
  const client = new pg.Client(url);
  await client.connect();
  return { sql: async (text) => (await client.query({ text, rowMode: 'array' })).rows, close: () => client.end() };
}
