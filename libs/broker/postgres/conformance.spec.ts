import { ScratchSchema } from '@tidemark/driver/postgres/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { brokerConformance } from '../testing/index.ts';
import { conformInPostgres } from '../testing/postgres/broker.ts';

let schema: ScratchSchema | undefined;
afterAll(() => schema?.remove());

const postgresTest = serverTests('postgres');

describe('the broker in Postgres', () => {
  for (const one of brokerConformance) {
    postgresTest(one.title, async ({ endpoint }) => {
      const own = (schema ??= await ScratchSchema.make(endpoint));
      await conformInPostgres(one, own.url, (text) => own.query(text));
    });
  }
});
