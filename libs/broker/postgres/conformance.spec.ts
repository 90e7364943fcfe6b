import { ScratchSchema } from '@tidemark/driver/postgres/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { brokerConformance } from '../testing/index.ts';
import { conformInPostgres } from '../testing/postgres/broker.ts';

/** Shorter than in production, so that tests can wait for its end, and long enough for a broker to open meanwhile. */
const DUPLICATE_WINDOW_MS = 2000;

let schema: ScratchSchema | undefined;
afterAll(() => schema?.remove());

const postgresTest = serverTests('postgres');

describe('the broker in Postgres', () => {
  for (const one of brokerConformance) {
    postgresTest(one.title, async ({ endpoint }) => {
      const own = (schema ??= await ScratchSchema.make(endpoint));
      const options = { url: own.url, duplicateWindowMs: DUPLICATE_WINDOW_MS };
      await conformInPostgres(one, options, (text) => own.query(text));
    });
  }
});
