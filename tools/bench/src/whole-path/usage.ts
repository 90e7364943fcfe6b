import { globSync, statSync } from 'node:fs';
import path from 'node:path';
import type { Server } from '@tidemark/tools-services';
import Sqlite from 'better-sqlite3';
import pg from 'pg';
import { procText } from '../peers/processes.ts';

/** What the processes of a server have used so far, including those that have ended. */
export interface Usage {
  readonly processorUs: number;
  /** The part of it in the kernel. */
  readonly kernelUs: number;
  /** What the kernel had to send to the disk for them. */
  readonly writtenBytes: number;
}

export const NO_USAGE: Usage = { processorUs: 0, kernelUs: 0, writtenBytes: 0 };

const TICK_US = 10_000;

export function usageOf(server: Server): Usage {
  return server.pids.map(usageOfProcess).reduce((sum, one) => added(sum, one), NO_USAGE);
}

export function added(sum: Usage, more: Usage, factor = 1): Usage {
  return {
    processorUs: sum.processorUs + factor * more.processorUs,
    kernelUs: sum.kernelUs + factor * more.kernelUs,
    writtenBytes: sum.writtenBytes + factor * more.writtenBytes,
  };
}

function usageOfProcess(pid: number): Usage {
  const stat = procText(`${pid}/stat`);
  // Fields 14 to 17 of proc(5). The name before them, in parentheses, may contain spaces.
  const times = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(11, 15);
  const [user = 0, kernel = 0, childUser = 0, childKernel = 0] = times.map((ticks) => TICK_US * Number(ticks));
  return {
    processorUs: user + kernel + childUser + childKernel,
    kernelUs: kernel + childKernel,
    writtenBytes: Number(/^write_bytes: (\d+)/m.exec(procText(`${pid}/io`))?.[1] ?? 0),
  };
}

/** What its processes have read from files so far, whether or not the kernel had it cached. */
export function readBytesOf(server: Server): number {
  return server.pids.reduce((sum, pid) => sum + Number(/^rchar: (\d+)/m.exec(procText(`${pid}/io`))?.[1] ?? 0), 0);
}

/** The most memory that its first process has had. */
export function peakBytesOf(server: Server): number {
  return 1024 * Number(/^VmHWM:\s+(\d+)/m.exec(procText(`${server.pid}/status`))?.[1]);
}

/** Returns the size of all files in the server's data folder, including write-ahead logs. */
export function diskBytesOf(server: Server, pattern = '**'): number {
  const files = globSync(path.join(server.folder, 'data', pattern));
  return files.reduce((sum, file) => sum + 512 * (statSync(file, { throwIfNoEntry: false })?.blocks ?? 0), 0);
}

/** What grows with the number of events: all data except for the queue, write-ahead logs and SQLite's free pages. */
export async function keptBytesOf(server: Server): Promise<number> {
  if (server.endpoint.startsWith('postgres')) {
    const client = new pg.Client(server.endpoint);
    await client.connect();
    const sizes = "SELECT sum(pg_total_relation_size(relid)) FROM pg_stat_user_tables WHERE relname NOT LIKE 'queue%'";
    return Number((await client.query(sizes).finally(() => client.end())).rows[0].sum);
  }
  const files = globSync(path.join(server.folder, 'data/*.sqlite'));
  return files.reduce((bytes, file) => bytes + usedBytes(file), diskBytesOf(server, 'dedupe/*'));
}

/** The size of the op log in the server's data folder, without its free pages. */
export function sqliteLogBytes(server: Server): number {
  return usedBytes(path.join(server.folder, 'data/relay.sqlite'));
}

function usedBytes(file: string): number {
  const db = new Sqlite(file, { readonly: true });
  const read = (name: string) => db.pragma(name, { simple: true }) as number;
  const bytes = (read('page_count') - read('freelist_count')) * read('page_size');
  db.close();
  return bytes;
}

type PostgresCounters = Readonly<Record<'transactions' | 'syncs' | 'walBytes', number>>;

/** Postgres 18 has no `wal_sync`, so its syncs are NaN. */
const COUNTERS = `
  SELECT (SELECT sum(xact_commit) FROM pg_stat_database)::float8 AS transactions,
    coalesce(to_jsonb(wal) ->> 'wal_sync', 'NaN')::float8 AS syncs,
    (pg_current_wal_insert_lsn() - '0/0')::float8 AS "walBytes"
  FROM pg_stat_wal AS wal`;

/** What the server has done so far. The transactions include those that only read. */
export async function postgresCounters(server: Server): Promise<PostgresCounters> {
  const client = new pg.Client(server.endpoint);
  await client.connect();
  const { rows } = await client.query<PostgresCounters>(COUNTERS).finally(() => client.end());
  return rows[0]!;
}
