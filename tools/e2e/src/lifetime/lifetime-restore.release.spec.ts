/** The drill of lifetime-restore.all.spec.ts on the other stores, and restores with a fold or the first release. */
import { serverTests } from '@tidemark/tools-services/testing';
import { buildServices } from '../testing/service-process.ts';
import { onDynamodb, onPostgres, onSqlite } from '../testing/lifetime-drill.ts';
import { drill, firstReleaseCases, foldCase } from './restore-cases.ts';

const TEST_MS = 600_000;
const postgresTest = serverTests('postgres');
const dynamodbTest = serverTests('dynamodb');
beforeAll(buildServices, TEST_MS);

postgresTest(`${drill.title}: Postgres`, async ({ endpoint }) => drill.run(await onPostgres(endpoint)), TEST_MS);
dynamodbTest(`${drill.title}: DynamoDB`, async ({ endpoint }) => drill.run(await onDynamodb(endpoint)), TEST_MS);
for (const { title, run } of [foldCase, ...firstReleaseCases]) {
  test(`${title}: SQLite`, () => run(onSqlite()), TEST_MS);
  postgresTest(`${title}: Postgres`, async ({ endpoint }) => run(await onPostgres(endpoint)), TEST_MS);
  dynamodbTest(`${title}: DynamoDB`, async ({ endpoint }) => run(await onDynamodb(endpoint)), TEST_MS);
}
