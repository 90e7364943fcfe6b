import { findsBehindMany, foldPassingLabels, viewsConformance } from '../testing/index.ts';
import { serverTests } from '@tidemark/tools-services/testing';
import { Scratch } from '../testing/postgres/scratch.ts';

/** One schema for all cases, emptied for each: making the tables takes longer than most cases do. */
let scratch: Scratch | undefined;
afterAll(() => scratch?.remove());

const indexes = [{ kind: 'events', field: 'status' }];

const postgresTest = serverTests('postgres');

describe('views in Postgres', () => {
  for (const { title, run } of viewsConformance) {
    postgresTest(
      title,
      async ({ endpoint }) => {
        const database = (scratch ??= await Scratch.make(endpoint));
        await database.empty();
        await run({ open: () => database.open({ indexes }), nul: 'refused' });
      },
      60_000,
    );
  }

  postgresTest(
    'FLD-8: an index that another worker sets finds a record behind more others than a page passes',
    async ({ endpoint }) => {
      const database = (scratch ??= await Scratch.make(endpoint));
      await database.empty();
      await findsBehindMany(await database.open(), await database.open());
    },
    60_000,
  );

  postgresTest('FLD-1: members removed from a set take bounded space', async ({ endpoint }) => {
    const database = (scratch ??= await Scratch.make(endpoint));
    await database.empty();
    await foldPassingLabels(await database.open());
    expect(Number(await database.look('SELECT count(*) FROM view_cells'))).toBeLessThan(1200);
  });
});
