// The adapters that a setting can select, and how the startup log line names them. The brokers and archives are listed
// in libs/service-kit/settings, because every service accepts their settings.
import path from 'node:path';
import { postgresPlace } from '@tidemark/service-kit/settings';

export const OP_LOGS = ['sqlite', 'postgres', 'dynamodb'] as const;
export const VIEW_STORES = ['sqlite', 'postgres', 'dynamodb'] as const;
export const DEDUPE_STORES = ['embedded', 'postgres', 'dynamodb'] as const;
export const FEEDS = ['op-store', 'dynamodb-streams'] as const;

export type OpLogName = (typeof OP_LOGS)[number];
export type FeedName = (typeof FEEDS)[number];

/** The place of a store: an absolute path, a table, or a database without user, password and parameters. */
export function storePlace(
  store: (typeof OP_LOGS | typeof VIEW_STORES | typeof DEDUPE_STORES)[number],
  where: { readonly file: string; readonly url: string | undefined; readonly table: string },
): string {
  switch (store) {
    case 'embedded':
    case 'sqlite':
      return `${store} ${path.resolve(where.file)}`;
    case 'postgres':
      return postgresPlace(where.url);
    case 'dynamodb':
      return `dynamodb ${where.table}`;
  }
}
