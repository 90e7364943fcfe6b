import { z } from 'zod';
import {
  type dataSettings,
  dynamodbSettings,
  oneOf,
  onOff,
  postgresSettings,
  type Settings,
  tableName,
  integer,
} from '@tidemark/service-kit/settings';
import { STORE_DEFAULTS } from '@tidemark/service-kit/store-defaults';
import type { PostgresConfig } from '../postgres.ts';
import { OP_LOGS } from './adapters.ts';

/** The settings of the relay's op log and of its connections to Postgres. */
export const relayStoreSettings = {
  RELAY_STORE: oneOf(OP_LOGS).default(STORE_DEFAULTS.RELAY_STORE).describe('where the op log is stored'),
  RELAY_SQLITE_FILE: z
    .string()
    .min(1)
    .optional()
    .describe('file with the op log, prefixes and presence; unset: `relay.sqlite` in TIDEMARK_DATA'),
  ...postgresSettings,
  RELAY_PG_POOL_MAX: integer({ min: 1, max: 1000, default: 16 }).describe(
    'Postgres pool size; up to two more listen for notifications',
  ),
  RELAY_PG_ACQUIRE_TIMEOUT_SECS: integer({ min: 1, max: 300, default: 30 }).describe(
    'seconds to wait for a Postgres connection before a 503',
  ),
  RELAY_PG_CA_FILE: z.string().min(1).optional().describe('PEM file with extra CA certificates for Postgres'),
  RELAY_DYNAMODB_TABLE: tableName
    .default(STORE_DEFAULTS.RELAY_DYNAMODB_TABLE)
    .describe('DynamoDB table of ops, claims and counters; an ARN for cross-account access'),
  RELAY_DYNAMODB_REGISTRY_TABLE: tableName
    .default('tidemark_registry')
    .describe('DynamoDB table of prefixes and presence'),
  RELAY_DYNAMODB_MAX_OPS_PER_ROUND: integer({ min: 1, max: 49, default: 49 }).describe(
    'maximum ops per transaction; must be 1 while another relay implementation or ' +
      'reader uses the table; see docs/operating/migrating.md#dynamodb',
  ),
  RELAY_CONTENTION_ROUNDS: integer({ min: 1, max: 10_000, default: 100 }).describe(
    'consecutive DynamoDB write conflicts before a push gets a 503',
  ),
  RELAY_DYNAMODB_LEGACY_HOLES: z
    .enum(['hold', 'pass'])
    .default('hold')
    .describe(
      'where ops are missing above a lost counter, `hold` ends pages and `pass` continues ' +
        '(Tidemark-only tables); see docs/operating/dynamodb.md#holes',
    ),
  RELAY_DYNAMODB_LONG_RUNS: onOff('off').describe(
    '`on`: check only the end of a long run of missing ops (Tidemark-only tables); ' +
      'set it only until slow reads have passed the run, because it relies on behaviour that AWS does not document; ' +
      'see docs/internals/append.md#assumptions',
  ),
  ...dynamodbSettings,
};

export type RelayStoreSettings = Settings<typeof relayStoreSettings & typeof dataSettings>;

export function relayPostgres(settings: RelayStoreSettings): PostgresConfig {
  return {
    url: settings.DATABASE_URL,
    urlFile: settings.DATABASE_URL_FILE,
    caFile: settings.RELAY_PG_CA_FILE,
    caFileSetting: 'RELAY_PG_CA_FILE',
    poolMax: settings.RELAY_PG_POOL_MAX,
    poolMaxSetting: 'RELAY_PG_POOL_MAX',
    acquireTimeoutMs: 1000 * settings.RELAY_PG_ACQUIRE_TIMEOUT_SECS,
  };
}
