// What ingest may have left in the relay's database. Nothing here creates a table.
import type { StoreOptions } from './options.ts';
import { type Pool, type PostgresConfig, postgresOptions } from './postgres.ts';

/** Returns the value of the id store's marker for events that no relay reads, or 0. */
export async function readStrandingMarker(config: PostgresConfig, pool: Pool, context: StoreOptions): Promise<bigint> {
  const { readStranding } = await import('@tidemark/dedupe/postgres/read-stranding');
  return readStranding({ ...postgresOptions(config, context), pool });
}

/** Whether the database has a broker that this role can use. */
export async function hasPostgresQueues(config: PostgresConfig, pool: Pool, context: StoreOptions): Promise<boolean> {
  const { inspectPostgres } = await import('@tidemark/op-store/postgres/inspect');
  const { tables, denied } = await inspectPostgres({ ...postgresOptions(config, context), pool }, ['queue_queues']);
  return tables > 0 && denied.length === 0;
}
