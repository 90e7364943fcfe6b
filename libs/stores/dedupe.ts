import type { MovableDeduplicator } from '@tidemark/dedupe';
import type { DynamodbDedupeMetrics } from '@tidemark/dedupe/dynamodb';
import type { SweepReport } from '@tidemark/dedupe/embedded';
import type { PostgresIds } from '@tidemark/dedupe/postgres';
import { type BrokerSettings, dynamodbConfig } from '@tidemark/service-kit/settings';
import { dedupeFolder } from './files.ts';
import type { StoreOptions } from './options.ts';
import { type Pool, postgresOptions } from './postgres.ts';
import { ingestPostgres, type IngestStoreSettings } from './settings/ingest.ts';

export interface SweepMetrics {
  swept(reason: 'expired' | 'unreadable', ids: number): void;
}

/** The metrics are functions, so that only those of the selected adapter are registered. */
export interface DedupeUse {
  /** The connections of another store, to be used instead of new ones. */
  readonly pool: Pool;
  readonly tableMetrics: () => DynamodbDedupeMetrics;
  readonly sweepMetrics: () => SweepMetrics;
}

/** Opens the store of ids that INGEST_DEDUPE selects. A store in Postgres has `committedIds`. */
export async function openDeduplicator(
  settings: IngestStoreSettings & Pick<BrokerSettings, 'TIDEMARK_BROKER'>,
  use: DedupeUse,
  dependencies: StoreOptions,
): Promise<MovableDeduplicator & Partial<PostgresIds>> {
  const { clock, sleeper, random, log, reach } = dependencies;
  switch (settings.INGEST_DEDUPE) {
    case 'embedded': {
      if (settings.TIDEMARK_BROKER !== 'embedded')
        log.warn(
          'ids are stored for this process only: to run several ingest services, set INGEST_DEDUPE to postgres or dynamodb',
        );
      const { connectEmbeddedDeduplicator } = await import('@tidemark/dedupe/embedded');
      const onSweep = reportSweeps(use.sweepMetrics(), dependencies);
      return connectEmbeddedDeduplicator({ folder: dedupeFolder(settings), clock, sleeper, random, onSweep });
    }
    case 'postgres': {
      const { connectPostgresDeduplicator } = await import('@tidemark/dedupe/postgres');
      const options = { ...postgresOptions(ingestPostgres(settings), dependencies), pool: use.pool };
      return reach('dedupe', 'DATABASE_URL', () => connectPostgresDeduplicator(options));
    }
    case 'dynamodb': {
      const { connectDynamodbDeduplicator } = await import('@tidemark/dedupe/dynamodb');
      const options = {
        ...dynamodbConfig(settings),
        table: settings.INGEST_DEDUPE_TABLE,
        timeoutMs: settings.INGEST_DEDUPE_TIMEOUT_MS,
        reserveConcurrency: settings.INGEST_DEDUPE_CONCURRENCY,
        metrics: use.tableMetrics(),
        clock,
        sleeper,
        random,
        log,
      };
      return reach('dedupe', 'INGEST_DEDUPE_TABLE', () => connectDynamodbDeduplicator(options));
    }
  }
}

function reportSweeps(metrics: SweepMetrics, { log }: StoreOptions): (report: SweepReport) => void {
  return (report) => {
    if (report.kind === 'failed') return log.warn({ err: report.fault }, 'deleting expired ids failed; will retry');
    metrics.swept('expired', report.expired);
    metrics.swept('unreadable', report.unreadable);
  };
}
