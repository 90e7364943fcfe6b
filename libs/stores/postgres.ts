import { Fault } from '@tidemark/kernel';
import type { PostgresOptions } from '@tidemark/op-store/postgres';
import type { StoreOptions } from './options.ts';

/** Open connections to Postgres, which the stores of one process may share. */
export type Pool = PostgresOptions['pool'];

/** How one service connects to Postgres, for all of its stores there. */
export interface PostgresConfig {
  readonly url: string | undefined;
  readonly urlFile: string | undefined;
  readonly caFile: string | undefined;
  /** The setting that names `caFile`, for messages. */
  readonly caFileSetting: string;
  readonly poolMax: number;
  readonly poolMaxSetting: string;
  readonly acquireTimeoutMs?: number;
  /** Replaces `acquireTimeoutMs` while the database responds to other calls. */
  readonly busyTimeoutMs?: number;
}

/** The options of every adapter on Postgres. Throws `misconfigured` if no database is set. */
export function postgresOptions(
  config: PostgresConfig,
  { clock, sleeper, random, log, needsPrimary, checkServer, warn = (message) => log.warn(message) }: StoreOptions,
): PostgresOptions & PostgresConfig {
  const { url, poolMaxSetting, busyTimeoutMs } = config;
  if (url === undefined) throw new Fault('misconfigured', 'DATABASE_URL is not set');
  const queueing = { sleeper, poolMaxSetting, busyTimeoutMs };
  return { ...config, url, clock, sleeper, random, needsPrimary, checkServer, warn, queueing };
}
