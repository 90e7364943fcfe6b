// Imitates a Postgres whose indexes have far more pages than its cache, and than events arrive between two checkpoints.
//
// The benchmark imitates a large database on Postgres 15 with 600,000 keys in each index, 16 MB of `shared_buffers` and
// a checkpoint every 500 events. Events of 287 bytes arrive in batches of 20, in a table with documents and the
// README's total. The figures are medians of three turns. A page is read if it is not in `shared_buffers`.
//
// Each event adds a random key to three indexes: those of ids, op ids and documents. After a checkpoint, Postgres
// writes a whole page to its write-ahead log (WAL) when that page first changes. Once an index has far more pages than
// events arrive between two checkpoints, nearly every event does so. With the default checkpoints and a steady rate,
// that takes less than a week.
import type { Server } from '@tidemark/tools-services';
import pg from 'pg';
import { median } from '../measure/median.ts';
import { STREAM, type Tidemark } from './systems.ts';
import { bodiesOf, type Load, post } from './turns.ts';
import { postgresCounters, readBytesOf } from './usage.ts';

export interface LargeSizes {
  /** Added to each index of ids. */
  readonly keys: number;
  /** The events of a turn, which begins with a checkpoint in the large database. */
  readonly events: number;
  readonly turns: number;
}

/** For one event. Pages are read if they are not in `shared_buffers`. */
export type DiskCost = Readonly<Record<'walBytes' | 'pagesRead', number>>;

/** The size of an append at 200 events a second. */
const LOAD: Load = { writers: 1, batch: 20 };
const PAGE_BYTES = 8192;
const WITHOUT_TRIGGERS = 'SET session_replication_role = replica';

/** Rows whose keys lie among those of the events, and which no service reads while it stores and folds. */
const fill = (keys: number): string => `
  CREATE TEMPORARY VIEW filler AS SELECT n, md5(n::text) AS key FROM generate_series(1, ${keys}) n;
  INSERT INTO dedupe_ids (key, claim) SELECT key::uuid, 0 FROM filler;
  INSERT INTO stream_ops (
    stream_id, seq, op_id, envelope_version, lamport, site, target_kind, target_id, field, op_type, author, wall_clock)
  SELECT '${STREAM}', n - ${keys + 1}, key, 1, 0, 0, '', '', '', '', '', '' FROM filler;
  INSERT INTO view_cells (stream, epoch, kind, id, field, member, shape, rank, lamport, site, seq)
  SELECT '${STREAM}', 1, 'events', key::uuid, 'body', '', 'register', 0, 0, 0, -1 FROM filler`;

const REMOVE_FILLED_DOCUMENTS = 'DELETE FROM view_cells WHERE seq = -1';

/** Returns the costs by case. The system runs on a new Postgres of version 15 or later, with documents. */
export async function measureLarge(system: Tidemark, sizes: LargeSizes): Promise<Record<string, DiskCost>> {
  const database = system.servers.get('Postgres')!;
  const measure = async (...beforeTurn: string[]): Promise<DiskCost> => {
    const turns: DiskCost[] = [];
    while (turns.length < sizes.turns) {
      await run(database, ...beforeTurn);
      turns.push(await measureTurn(system, database, sizes.events));
    }
    console.error(`${system.name}, by turn: ${JSON.stringify(turns)}`);
    return {
      walBytes: median(turns.map(({ walBytes }) => walBytes)),
      pagesRead: median(turns.map(({ pagesRead }) => pagesRead)),
    };
  };
  const compress = (method: string): Promise<void> =>
    run(database, `ALTER SYSTEM SET wal_compression = ${method}`, 'SELECT pg_reload_conf()');

  const costs: Record<string, DiskCost> = { New: await measure() };
  await system.end(['ingest', 'relay', 'fold-worker']);
  await run(database, WITHOUT_TRIGGERS, fill(sizes.keys), 'VACUUM ANALYZE', `ALTER SYSTEM SET shared_buffers = '16MB'`);
  await database.shutDown();
  await database.restart();
  await system.start();
  costs['Large'] = await measure('CHECKPOINT');
  await compress('zstd');
  costs['Large, with `wal_compression = zstd`'] = await measure('CHECKPOINT');
  system.events.ids = 'ascending';
  await compress('off');
  costs['Large, with ascending ids'] = await measure('CHECKPOINT');
  await compress('zstd');
  costs['Large, with both'] = await measure('CHECKPOINT');
  await run(database, REMOVE_FILLED_DOCUMENTS);
  await system.verify();
  return costs;
}

async function measureTurn(system: Tidemark, database: Server, events: number): Promise<DiskCost> {
  const before = await postgresCounters(database);
  const readBefore = readBytesOf(database);
  await post(system, bodiesOf(system, LOAD, events));
  await system.finish();
  const pagesRead = (readBytesOf(database) - readBefore) / PAGE_BYTES / events;
  const after = await postgresCounters(database);
  return { walBytes: (after.walBytes - before.walBytes) / events, pagesRead };
}

async function run(database: Server, ...statements: string[]): Promise<void> {
  const client = new pg.Client(database.endpoint);
  await client.connect();
  try {
    for (const statement of statements) await client.query(statement);
  } finally {
    await client.end();
  }
}
