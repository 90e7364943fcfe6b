import { pooledTests } from '@tidemark/tools-services/testing';
import pg from 'pg';
import { conform } from '../spec-real-time.ts';
import { brokerConformance } from '../testing.ts';
import { PostgresHarness } from './spec-broker.ts';

const pooledTest = pooledTests();

/** A pooler in transaction mode does not pass on LISTEN: waiting fetches look for themselves, and processes do not hear each other. */
const needsListen = (title: string): boolean => title.startsWith('RLY-14');

const TABLES = 'queue_queues, queue_batches, queue_consumers, queue_places, queue_dead_letters, queue_leases';

describe('the broker through a pooler in transaction mode', () => {
  for (const one of brokerConformance.filter(({ title }) => !needsListen(title))) {
    pooledTest(one.title, (pooler, postgres) =>
      conform(one, () => {
        const harness = new PostgresHarness({ url: `${pooler}?sslmode=disable`, duplicateWindowMs: 1000 });
        const end = async () => {
          await harness.close();
          const client = new pg.Client({ connectionString: postgres });
          await client.connect();
          await client.query(`TRUNCATE ${TABLES}`);
          await client.end();
        };
        return { open: harness.open, end };
      }),
    );
  }
});
