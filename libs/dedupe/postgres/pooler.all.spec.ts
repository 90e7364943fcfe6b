import { pooledTests } from '@tidemark/tools-services/testing';
import pg from 'pg';
import { casesFor } from '../testing/index.ts';
import { PostgresHarness, manifest } from '../testing/postgres/harness.ts';

const pooledTest = pooledTests();

describe('the deduplicator through a pooler in transaction mode', () => {
  for (const { title, run } of casesFor(manifest)) {
    pooledTest(title, async (pooler, postgres) => {
      const harness = new PostgresHarness(`${pooler}?sslmode=disable`);
      try {
        await run(harness);
      } finally {
        await harness.close();
        const client = new pg.Client({ connectionString: postgres });
        await client.connect();
        await client.query('TRUNCATE dedupe_ids, dedupe_claims');
        await client.end();
      }
    });
  }
});
