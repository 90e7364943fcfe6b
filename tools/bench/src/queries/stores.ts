import { strict as assert } from 'node:assert';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as Fold from '@tidemark/fold';
import type { Server } from '@tidemark/tools-services';
import type { Views } from '@tidemark/views';
import type * as PostgresViews from '@tidemark/views/postgres';
import type * as SqliteViews from '@tidemark/views/sqlite';
import Sqlite from 'better-sqlite3';
import pg from 'pg';
import { usageOf } from '../whole-path/usage.ts';

/** The libraries of one version. */
export type Build = typeof Fold & typeof PostgresViews & typeof SqliteViews;

/** An empty database, for the views and for a plain table of the events. */
export interface Store {
  openViews(build: Build): Promise<Views>;
  sql(text: string): Promise<unknown[][]>;
  /** The CPU time that the database has used outside this process. */
  serverCpuMs(): number;
  close(): Promise<void>;
}

export async function loadBuild(checkout: string): Promise<Build> {
  const load = (folder: string) => import(pathToFileURL(path.join(checkout, 'libs', folder, 'index.ts')).href);
  return { ...(await load('fold')), ...(await load('views/sqlite')), ...(await load('views/postgres')) };
}

export function createSqliteStore(folder: string, name: string): Store {
  const events = new Sqlite(path.join(folder, `${name}-events.sqlite`));
  return {
    openViews: (build) => build.connectSqliteViews({ file: path.join(folder, `${name}-views.sqlite`) }),
    async sql(text) {
      const statement = events.prepare<[], unknown[]>(text);
      if (statement.reader) return statement.raw().all();
      statement.run();
      return [];
    },
    serverCpuMs: () => 0,
    close: async () => void events.close(),
  };
}

export async function createPostgresStore(server: Server, name: string): Promise<Store> {
  const admin = new pg.Client(server.endpoint);
  await admin.connect();
  await admin.query(`CREATE DATABASE ${name}`).finally(() => admin.end());
  const url = new URL(`/${name}`, server.endpoint).href;
  const client = new pg.Client(url);
  await client.connect();
  return {
    openViews: (build) => build.connectPostgresViews({ url, warn: assert.fail }),
    sql: async (text) => (await client.query({ text, rowMode: 'array' })).rows,
    serverCpuMs: () => usageOf(server).processorUs / 1000,
    close: () => client.end(),
  };
}
