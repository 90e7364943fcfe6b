import { ScratchSchema } from '@tidemark/driver/postgres/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { casesFor } from '../testing/index.ts';
import { PostgresHarness, manifest } from '../testing/postgres/harness.ts';

let schema: ScratchSchema | undefined;
afterAll(() => schema?.remove());

const postgresTest = serverTests('postgres');

describe('the deduplicator in Postgres', () => {
  for (const { title, run } of casesFor(manifest)) {
    postgresTest(title, async ({ endpoint }) => {
      schema ??= await ScratchSchema.make(endpoint);
      const harness = new PostgresHarness(schema.url);
      try {
        await run(harness);
      } finally {
        await harness.close();
        await schema.query('TRUNCATE dedupe_ids, dedupe_claims');
      }
    });
  }
});
