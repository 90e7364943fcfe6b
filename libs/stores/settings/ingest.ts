import { z } from 'zod';
import {
  type dataSettings,
  dynamodbSettings,
  postgresSettings,
  type Settings,
  tableName,
  integer,
} from '@tidemark/service-kit/settings';
import { STORE_DEFAULTS } from '@tidemark/service-kit/store-defaults';
import type { PostgresConfig } from '../postgres.ts';
import { DEDUPE_STORES } from './adapters.ts';

/** The settings of ingest's store of ids and of its connections to Postgres. */
export const ingestStoreSettings = {
  INGEST_DEDUPE: z
    .enum(DEDUPE_STORES)
    .default(STORE_DEFAULTS.INGEST_DEDUPE)
    .describe('the dedupe store; `embedded` (in TIDEMARK_DATA) serves one process, the others any number'),
  INGEST_DEDUPE_TABLE: tableName.default('tidemark_dedupe').describe('DynamoDB table of ids'),
  // The adapter has the default, because only a given value changes the timeout of its probe.
  INGEST_DEDUPE_TIMEOUT_MS: z.coerce
    .number()
    .int()
    .min(10)
    .max(60_000)
    .optional()
    .describe(
      'timeout per DynamoDB attempt, in milliseconds; the second waits at least 1 second, and the third and last at least 4; unset: 1000',
    ),
  INGEST_DEDUPE_CONCURRENCY: integer({ min: 1, max: 10_000, default: 64 }).describe(
    'maximum concurrent DynamoDB calls claiming ids',
  ),
  ...dynamodbSettings,
  ...postgresSettings,
  INGEST_PG_POOL_MAX: integer({ min: 1, max: 1000, default: 4 }).describe(
    'Postgres pool size, for ids and queue together',
  ),
  INGEST_PG_CA_FILE: z.string().min(1).optional().describe('PEM file with extra CA certificates for Postgres'),
};

export type IngestStoreSettings = Settings<typeof ingestStoreSettings & typeof dataSettings>;

export function ingestPostgres(settings: IngestStoreSettings): PostgresConfig {
  return {
    url: settings.DATABASE_URL,
    urlFile: settings.DATABASE_URL_FILE,
    caFile: settings.INGEST_PG_CA_FILE,
    caFileSetting: 'INGEST_PG_CA_FILE',
    poolMax: settings.INGEST_PG_POOL_MAX,
    poolMaxSetting: 'INGEST_PG_POOL_MAX',
    // A client is better told to come again than kept waiting.
    acquireTimeoutMs: 2000,
    // Giving up an admitted request would waste its earlier steps. New requests are refused long before this.
    busyTimeoutMs: 10_000,
  };
}
