/** The cases that lifetime-restore.all.spec.ts runs only on SQLite, on the other stores. */
import { serverTests } from '@tidemark/tools-services/testing';
import { buildServices } from '../testing/service-process.ts';
import { onDynamodb, onPostgres } from '../testing/lifetime-drill.ts';
import { drill, restoreCases } from './restore-cases.ts';

const TEST_MS = 600_000;
const postgresTest = serverTests('postgres');
const dynamodbTest = serverTests('dynamodb');
beforeAll(buildServices, TEST_MS);

dynamodbTest(`${drill.title}: DynamoDB`, async ({ endpoint }) => drill.run(await onDynamodb(endpoint)), TEST_MS);
for (const { title, run } of restoreCases) {
  postgresTest(`${title}: Postgres`, async ({ endpoint }) => run(await onPostgres(endpoint)), TEST_MS);
  dynamodbTest(`${title}: DynamoDB`, async ({ endpoint }) => run(await onDynamodb(endpoint)), TEST_MS);
}
