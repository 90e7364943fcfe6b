import { ScratchSchema } from '@tidemark/driver/postgres/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { conform } from '../spec-real-time.ts';
import { brokerConformance } from '../testing.ts';
import { PostgresHarness } from './spec-broker.ts';

/** Shorter than in production, so that tests can wait for its end, and long enough for a broker to open meanwhile. */
const DUPLICATE_WINDOW_MS = 2000;

let schema: ScratchSchema | undefined;
afterAll(() => schema?.remove());

const postgresTest = serverTests('postgres');

const TABLES = 'queue_queues, queue_batches, queue_consumers, queue_places, queue_dead_letters, queue_leases';

describe('the broker in Postgres', () => {
  for (const one of brokerConformance) {
    postgresTest(one.title, async ({ endpoint }) => {
      const own = (schema ??= await ScratchSchema.make(endpoint));
      await conform(one, () => {
        const harness = new PostgresHarness({ url: own.url, duplicateWindowMs: DUPLICATE_WINDOW_MS });
        const end = async () => {
          await harness.close();
          await own.query(`TRUNCATE ${TABLES}`);
        };
        return { open: harness.open, end };
      });
    });
  }
});
