import {
  assertServes,
  assertUnmoved,
  type IndexedOpStore,
  type LifetimeStore,
  type LogTransfer,
  namingMove,
  type OpStore,
  type WriterStores,
} from '@tidemark/op-store';
import type { DynamodbLogOptions, DynamodbOptions, DynamoMetrics } from '@tidemark/op-store/dynamodb';
import type { PostgresStores } from '@tidemark/op-store/postgres';
import { dynamodbConfig } from '@tidemark/service-kit/settings';
import { opLogFile } from './files.ts';
import type { StoreOptions } from './options.ts';
import { type Pool, type PostgresConfig, postgresOptions } from './postgres.ts';
import type { OpLogName } from './settings/adapters.ts';
import { foldPostgres, type FoldStoreSettings } from './settings/fold-worker.ts';
import { relayPostgres, type RelayStoreSettings } from './settings/relay.ts';

/** An open log, with what the services need to know about its adapter. */
export interface OpLog {
  readonly opStore: OpStore;
  readonly lifetime: LifetimeStore;
  readonly transfer: Pick<LogTransfer, 'mark'>;
  /** The same store if it can list its changed streams, otherwise null. */
  readonly changes: IndexedOpStore | null;
  /** True if the store tells other processes of appends. Otherwise relays announce them through the broker. */
  readonly notifies: boolean;
  /** True if only the processes of one host can use it. */
  readonly isLocal: boolean;
  /** The maximum number of ops in one transaction, if the store has one. */
  readonly transactionOps?: number | undefined;
  /** True if it stores batches of events as packs, which are cheap to append and to cut. */
  readonly hasPacks?: boolean;
  /** Connections to Postgres that the broker may share. */
  readonly pool?: Pool;
  readonly standby?: PostgresStores['standby'];
}

export interface WritableOpLog extends Omit<OpLog, 'transfer'>, WriterStores {
  /** Rejects when the store can never write again. */
  readonly failed?: Promise<never>;
  close(): Promise<void>;
}

/** The relay and the fold-worker have different settings for the same log. Both are turned into this. */
interface LogConfig<ReadsOnly extends boolean, Dynamodb> {
  readonly store: OpLogName;
  readonly readsOnly: ReadsOnly;
  /** It is opened for a move, so it may be sealed or half filled. Default false. */
  readonly moves?: boolean;
  readonly file: string;
  /** The setting that says where the file is. */
  readonly fileSetting: string;
  readonly postgres: PostgresConfig;
  readonly dynamodb: Omit<Dynamodb, keyof StoreOptions | 'metrics'>;
}

export type WriterConfig = LogConfig<false, DynamodbOptions>;
export type ReaderConfig = LogConfig<true, DynamodbLogOptions>;

/** The log as the relay opens it. `cuts` is true if it has retention or an archive, and so needs more rights. */
export function writerConfig(settings: RelayStoreSettings, cuts: boolean): WriterConfig {
  return {
    store: settings.RELAY_STORE,
    readsOnly: false,
    file: opLogFile(settings, settings.RELAY_SQLITE_FILE),
    fileSetting: settings.RELAY_SQLITE_FILE === undefined ? 'TIDEMARK_DATA' : 'RELAY_SQLITE_FILE',
    postgres: relayPostgres(settings),
    dynamodb: {
      ...dynamodbConfig(settings),
      opsTable: settings.RELAY_DYNAMODB_TABLE,
      registryTable: settings.RELAY_DYNAMODB_REGISTRY_TABLE,
      maxOpsPerRound: settings.RELAY_DYNAMODB_MAX_OPS_PER_ROUND,
      contentionRounds: settings.RELAY_CONTENTION_ROUNDS,
      legacyHoles: settings.RELAY_DYNAMODB_LEGACY_HOLES,
      longRuns: settings.RELAY_DYNAMODB_LONG_RUNS,
      cuts,
    },
  };
}

/** The log as the fold-worker and the command open it. */
export function readerConfig(
  settings: FoldStoreSettings,
  dynamodb: Partial<Pick<DynamodbLogOptions, 'setting' | 'registers' | 'patienceMs'>>,
): ReaderConfig {
  return {
    store: settings.FOLD_OP_STORE,
    readsOnly: true,
    file: opLogFile(settings, settings.FOLD_SQLITE_FILE),
    fileSetting: settings.FOLD_SQLITE_FILE === undefined ? 'TIDEMARK_DATA' : 'FOLD_SQLITE_FILE',
    postgres: foldPostgres(settings),
    dynamodb: {
      ...dynamodbConfig(settings),
      opsTable: settings.FOLD_OPS_TABLE,
      setting: 'FOLD_OPS_TABLE',
      // Relays that take seqs by ADD may still fill any hole, so nothing can be proved: the grace period decides.
      holes: settings.FOLD_ADD_ERA_GRACE_SECS > 0 ? 'hold' : 'judge',
      ...dynamodb,
    },
  };
}

/** Opens the op log. `metrics` is a function, so that the metrics of DynamoDB are only registered if it is selected. */
export function openOpLog(
  config: WriterConfig,
  dependencies: StoreOptions,
  metrics: () => DynamoMetrics,
): Promise<WritableOpLog>;
export function openOpLog(
  config: ReaderConfig,
  dependencies: StoreOptions,
  metrics: () => DynamoMetrics,
): Promise<OpLog>;
export async function openOpLog(
  config: WriterConfig | ReaderConfig,
  dependencies: StoreOptions,
  metrics: () => DynamoMetrics,
): Promise<OpLog> {
  const opened = await connectOpLog(config, dependencies, metrics);
  if (config.moves) return opened;
  try {
    assertServes(await opened.transfer.mark());
  } catch (thrown) {
    await opened.opStore.close();
    throw thrown;
  }
  if (!config.readsOnly) nameMoves(opened, config.store);
  return opened;
}

/**
 * Opens the log of a fold-worker once more, with the checks of a writer. On DynamoDB each append makes those checks, so
 * `reader` itself is returned.
 */
export async function openAppender(config: ReaderConfig, reader: OpLog, dependencies: StoreOptions): Promise<OpLog> {
  if (config.store === 'dynamodb') return reader;
  const dynamodb = { ...config.dynamodb, registryTable: '' };
  const postgres = { ...config.postgres, poolMax: APPENDER_POOL_MAX };
  const noMetrics = () => ({ round() {}, hole() {}, collision() {} });
  const opened = await openOpLog({ ...config, readsOnly: false, postgres, dynamodb }, dependencies, noMetrics);
  // Its appends then fail, and say why.
  opened.failed?.catch(() => {});
  return opened;
}

const APPENDER_POOL_MAX = 2;

/**
 * Makes a relay that keeps running while a move seals its log tell clients why it refuses them, and report that it is
 * not ready.
 */
function nameMoves({ opStore, transfer }: OpLog, store: OpLogName): void {
  const plain = { ...opStore };
  const named = (thrown: unknown): never => {
    throw namingMove(thrown);
  };
  const ping = async (): Promise<void> => {
    await plain.ping();
    // On Postgres the ping is a write, which the seal refuses.
    if (store !== 'postgres') assertUnmoved(await transfer.mark());
  };
  opStore.append = (...args) => plain.append(...args).catch(named);
  opStore.appendIf = (...args) => plain.appendIf(...args).catch(named);
  opStore.ping = () => ping().catch(named);
}

async function connectOpLog(
  config: WriterConfig | ReaderConfig,
  dependencies: StoreOptions,
  metrics: () => DynamoMetrics,
): Promise<OpLog> {
  const { clock, sleeper, random, log, reach } = dependencies;
  const { readsOnly } = config;
  switch (config.store) {
    case 'sqlite': {
      const { connectSqlite } = await import('@tidemark/op-store/sqlite');
      const stores = await reach('op_store', config.fileSetting, () =>
        connectSqlite({ file: config.file, readsOnly, clock, sleeper }),
      );
      return { ...stores, changes: stores.opStore, notifies: false, isLocal: true } satisfies WritableOpLog;
    }
    case 'postgres': {
      const { connectPostgres } = await import('@tidemark/op-store/postgres');
      const options = { ...postgresOptions(config.postgres, dependencies), readsOnly };
      const stores = await reach('op_store', 'DATABASE_URL', () => connectPostgres(options));
      return { ...stores, changes: stores.opStore, notifies: true, isLocal: false } satisfies WritableOpLog;
    }
    case 'dynamodb': {
      const { connectDynamodb, connectDynamodbLog } = await import('@tidemark/op-store/dynamodb');
      const given = { clock, sleeper, random, log, metrics: metrics(), isBulk: dependencies.isBulk };
      const traits = { changes: null, notifies: false, isLocal: false };
      if (config.readsOnly) {
        const options = { ...config.dynamodb, ...given };
        const stores = await reach('op_store', options.setting, () => connectDynamodbLog(options));
        return { ...stores, ...traits };
      }
      const options = { ...config.dynamodb, ...given };
      const stores = await reach('op_store', 'RELAY_DYNAMODB_TABLE', () => connectDynamodb(options));
      return { ...stores, ...traits, transactionOps: options.maxOpsPerRound } satisfies WritableOpLog;
    }
  }
}

/** Whether the database has the tables of a log. Unlike `openOpLog` it creates none. */
export async function hasPostgresLog(config: PostgresConfig, dependencies: StoreOptions): Promise<boolean> {
  const { inspectPostgres } = await import('@tidemark/op-store/postgres/inspect');
  return (await inspectPostgres(postgresOptions(config, dependencies), ['stream_ops'])).tables > 0;
}
