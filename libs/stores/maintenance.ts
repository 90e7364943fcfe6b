// What the command does to stores outside of their ports. Importing this file loads nothing else.
import type { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import type { Sleeper } from '@tidemark/kernel';
import type { DatabaseFacts, inspectPostgres, listeningSessions } from '@tidemark/op-store/postgres/inspect';
import type { CommandSettings } from './settings/command.ts';

export type { DatabaseFacts, DynamoDBClient };

export const inspectDatabase: typeof inspectPostgres = async (...args) =>
  (await import('@tidemark/op-store/postgres/inspect')).inspectPostgres(...args);

/** Names the sessions of services that use a log in Postgres. */
export const serviceSessions: typeof listeningSessions = async (options) =>
  (await import('@tidemark/op-store/postgres/inspect')).listeningSessions(options);

/** Returns the function that makes a copy of an SQLite log begin a timeline. */
export const copyMarker = async () => (await import('@tidemark/op-store/sqlite')).markAsCopy;

/** Lets an SQLite log store packs. Returns false if it does so already. */
export const startPacking = async (file: string): Promise<boolean> =>
  (await import('@tidemark/op-store/sqlite')).startPacking(file);

/** The stamps by which the log and the queue of a backup know each other. */
export async function backupStamps() {
  const { removeStamps, stampProblem, writeStamp } = await import('@tidemark/op-store/sqlite');
  return { removeStamps, stampProblem, writeStamp };
}

/** A client for DynamoDB Local or another stand-in, on any host. */
export async function standInClient(
  endpoint: string,
  { AWS_REGION, AWS_ACCESS_KEY_ID, AWS_PROFILE }: Readonly<Record<string, string | undefined>>,
): Promise<DynamoDBClient> {
  const { DynamoDBClient } = await import('@aws-sdk/client-dynamodb');
  return new DynamoDBClient({
    endpoint,
    region: AWS_REGION || 'us-east-1',
    // A stand-in requires a signature and accepts any.
    ...(AWS_ACCESS_KEY_ID || AWS_PROFILE ? {} : { credentials: { accessKeyId: 'none', secretAccessKey: 'none' } }),
  });
}

export interface CreatedTable {
  readonly table: string;
  readonly stream?: true;
}

/** Creates the DynamoDB tables of all services, and yields each table, or its stream, when it exists. Idempotent. */
export async function* createDynamodbTables(
  client: DynamoDBClient,
  settings: CommandSettings,
  sleeper: Sleeper,
): AsyncGenerator<CreatedTable> {
  const { createTables } = await import('@tidemark/op-store/dynamodb/tables');
  const { createDedupeTable } = await import('@tidemark/dedupe/dynamodb/table');
  const { createLeasesTable, enableStream } = await import('@tidemark/feed/dynamodb-streams/tables');
  const { createViewsTable } = await import('@tidemark/views/dynamodb/tables');
  const { RELAY_DYNAMODB_TABLE: opsTable, RELAY_DYNAMODB_REGISTRY_TABLE: registryTable } = settings;
  await createTables(client, { opsTable, registryTable }, sleeper);
  yield* [{ table: opsTable }, { table: registryTable }];
  for (const [create, table] of [
    [createDedupeTable, settings.INGEST_DEDUPE_TABLE],
    [enableStream, settings.FOLD_OPS_TABLE],
    [createLeasesTable, settings.FOLD_LEASES_TABLE],
    [createViewsTable, settings.FOLD_VIEWS_TABLE],
  ] as const) {
    await create(client, table, sleeper);
    yield create === enableStream ? { table, stream: true } : { table };
  }
}
