import { pooledTests } from '@tidemark/tools-services/testing';
import pg from 'pg';
import { brokerConformance } from '../testing/index.ts';
import { conformInPostgres } from '../testing/postgres/broker.ts';

const pooledTest = pooledTests();

/**
 * A pooler in transaction mode does not pass on LISTEN: waiting fetches look for themselves, and processes do not hear
 * each other.
 */
const needsListen = (title: string): boolean => title.startsWith('RLY-14');

describe('the broker through a pooler in transaction mode', () => {
  for (const one of brokerConformance.filter(({ title }) => !needsListen(title))) {
    pooledTest(one.title, (pooler, postgres) =>
      conformInPostgres(one, `${pooler}?sslmode=disable`, async (text) => {
        const client = new pg.Client({ connectionString: postgres });
        await client.connect();
        await client.query(text);
        await client.end();
      }),
    );
  }
});
