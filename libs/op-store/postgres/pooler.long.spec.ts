import { opStoreConformance } from '../testing/index.ts';
import { pooledTests } from '@tidemark/tools-services/testing';
import { Scratch } from '../testing/postgres/scratch.ts';

/**
 * One database for all cases, emptied for each: a pooler in transaction mode drops the search path that would tell
 * schemas apart.
 */
let scratch: Scratch | undefined;
afterAll(() => scratch?.remove());

const pooledTest = pooledTests();

/** A watch that does not hear at once gives up. */
const sleeper = { sleep: () => Promise.resolve() };

describe('the op store through a pooler in transaction mode', () => {
  for (const { title, run } of opStoreConformance) {
    pooledTest(title, async (pooler, postgres) => {
      const database = (scratch ??= await Scratch.inDatabase(postgres));
      await database.empty();
      await run({
        open: async () => (await database.open({ url: database.through(pooler), sleeper })).opStore,
        plant: (stream, seq, op) => database.plant(stream, seq, op),
      });
    });
  }

  pooledTest('SEC-1: a schema that the pooler drops is noticed', async (pooler, postgres) => {
    const schema = await new Scratch(postgres).make();
    const opened = schema.open({ url: schema.through(pooler) });
    await expect(opened).rejects.toMatchObject({ code: 'misconfigured' });
    await schema.remove();
  });
});
