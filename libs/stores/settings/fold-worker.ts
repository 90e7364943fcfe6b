import { z } from 'zod';
import {
  type dataSettings,
  dynamodbSettings,
  oneOf,
  postgresSettings,
  type Settings,
  type SettingsRule,
  tableName,
  integer,
} from '@tidemark/service-kit/settings';
import { STORE_DEFAULTS } from '@tidemark/service-kit/store-defaults';
import type { PostgresConfig } from '../postgres.ts';
import { type FeedName, FEEDS, OP_LOGS, VIEW_STORES } from './adapters.ts';

/** The settings of the fold-worker's op log, feed and views, and of its connections to Postgres. */
export const foldStoreSettings = {
  FOLD_OP_STORE: oneOf(OP_LOGS).default(STORE_DEFAULTS.FOLD_OP_STORE).describe('the op log to fold'),
  FOLD_SQLITE_FILE: z.string().min(1).optional().describe('file of the op log; unset: `relay.sqlite` in TIDEMARK_DATA'),
  FOLD_OPS_TABLE: tableName.default(STORE_DEFAULTS.FOLD_OPS_TABLE).describe('DynamoDB table of the op log'),
  FOLD_FEED: oneOf(FEEDS)
    .optional()
    .describe('how the worker notices changes; unset: `dynamodb-streams` for a log in DynamoDB, otherwise `op-store`'),
  FOLD_VIEWS: oneOf(VIEW_STORES)
    .default(STORE_DEFAULTS.FOLD_VIEWS)
    .describe('where documents and watermarks are stored'),
  FOLD_VIEWS_TABLE: tableName.default('tidemark_views').describe('DynamoDB table of documents and watermarks'),
  FOLD_DOCUMENT_BYTES: integer({ min: 2 ** 20, max: 2 ** 28, default: 2 ** 24 }).describe(
    "larger documents are served only in parts. Each reader needs a few times its document's size in memory",
  ),
  FOLD_LEASES_TABLE: tableName.default('tidemark_leases').describe('DynamoDB table of shard leases and checkpoints'),
  FOLD_LEASE_SECS: integer({ min: 3, max: 600, default: 15 }).describe(
    "seconds until an unresponsive worker's streams or shards are reassigned",
  ),
  FOLD_CENSUS_SECS: integer({ min: 0, max: 31_536_000, default: 604_800 }).describe(
    'seconds between scans of a DynamoDB log for missed changes; 0: scan only when changes were lost',
  ),
  FOLD_ADD_ERA_GRACE_SECS: integer({ min: 0, max: 604_800, default: 0 }).describe(
    'seconds to wait for a missing op while legacy relays, which allocate seqs by `ADD`, still write; 0: there are none',
  ),
  ...postgresSettings,
  FOLD_PG_POOL_MAX: integer({ min: 1, max: 1000, default: 8 }).describe(
    'Postgres pool size, for the log and for the views each',
  ),
  FOLD_PG_CA_FILE: z.string().min(1).optional().describe('PEM file with extra CA certificates for Postgres'),
  ...dynamodbSettings,
};

export type FoldStoreSettings = Settings<typeof foldStoreSettings & typeof dataSettings>;

export function foldPostgres(settings: FoldStoreSettings): PostgresConfig {
  return {
    url: settings.DATABASE_URL,
    urlFile: settings.DATABASE_URL_FILE,
    caFile: settings.FOLD_PG_CA_FILE,
    caFileSetting: 'FOLD_PG_CA_FILE',
    poolMax: settings.FOLD_PG_POOL_MAX,
    poolMaxSetting: 'FOLD_PG_POOL_MAX',
  };
}

/** The feed that is set, or else the one that fits the log. */
export function feedOf({ FOLD_FEED, FOLD_OP_STORE }: Pick<FoldStoreSettings, 'FOLD_FEED' | 'FOLD_OP_STORE'>): FeedName {
  return FOLD_FEED ?? (FOLD_OP_STORE === 'dynamodb' ? 'dynamodb-streams' : 'op-store');
}

/** DynamoDB Streams reports only changes of its own table, and a log in DynamoDB cannot list its changes itself. */
export const feedRule: SettingsRule = ({ FOLD_FEED, FOLD_OP_STORE = 'sqlite' }) => {
  if (FOLD_FEED === 'dynamodb-streams' && FOLD_OP_STORE !== 'dynamodb')
    return ['FOLD_FEED: dynamodb-streams works only with a log in DynamoDB: set FOLD_OP_STORE to dynamodb'];
  if (FOLD_FEED === 'op-store' && FOLD_OP_STORE === 'dynamodb')
    return ['FOLD_FEED: must be dynamodb-streams where FOLD_OP_STORE is dynamodb'];
  return [];
};
