import { randomBytes } from 'node:crypto';
import { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { createDedupeTable } from '@tidemark/dedupe/dynamodb/table';
import { systemSleeper } from '@tidemark/service-kit';
import { serverTests } from '@tidemark/tools-services/testing';
import { type Installation, eagerRetention, onDynamodb, onPostgres, onSqlite } from '../testing/lifetime-drill.ts';

export const CASE_MS = 600_000;

type Case = (installation: Installation) => Promise<void>;
type Store = 'sqlite' | 'postgres' | 'dynamodb' | 'nats';

/** For each store, a function that declares a test on a new installation. */
export function storeTests(): Record<Store, (title: string, work: Case) => void> {
  const postgresTest = serverTests('postgres');
  const dynamodbTest = serverTests('dynamodb');
  const natsTest = serverTests('nats');
  return {
    sqlite: (title, work) => test(`${title}: SQLite`, () => work(onSqlite()), CASE_MS),
    postgres: (title, work) =>
      postgresTest(`${title}: Postgres`, async ({ endpoint }) => work(await onPostgres(endpoint)), CASE_MS),
    dynamodb: (title, work) =>
      dynamodbTest(`${title}: DynamoDB`, async ({ endpoint }) => work(await withDynamodbIds(endpoint)), CASE_MS),
    nats: (title, work) =>
      natsTest(`${title}: SQLite and NATS`, ({ endpoint }) => work(onSqlite(withNats(endpoint))), CASE_MS),
  };
}

/** A restore keeps the table of ids. */
async function withDynamodbIds(endpoint: string): Promise<Installation> {
  const { env, copy } = await onDynamodb(endpoint);
  const ids = { INGEST_DEDUPE: 'dynamodb', INGEST_DEDUPE_TABLE: `dedupe_${randomBytes(6).toString('hex')}` };
  const credentials = { accessKeyId: 'e2e', secretAccessKey: 'e2e' };
  const client = new DynamoDBClient({ endpoint, region: 'us-east-1', credentials });
  await createDedupeTable(client, ids.INGEST_DEDUPE_TABLE, systemSleeper).finally(() => client.destroy());
  return { env: { ...env, ...ids }, copy: async (relay) => ({ ...(await copy(relay)), ...ids }) };
}

const withNats = (NATS_URL: string): NodeJS.ProcessEnv => ({
  ...eagerRetention(),
  TIDEMARK_BROKER: 'nats',
  NATS_URL,
  TIDEMARK_NATS_PREFIX: `t${randomBytes(6).toString('hex')}`,
});
