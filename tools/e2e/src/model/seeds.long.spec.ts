import { runModel } from './run-model.ts';

const SEEDS = {
  15177: 'a void meets a removal after a deletion, a restore, an archive, a split and an erasure',
  18979: 'documents are turned off after a deletion, and a void comes too late',
  7399: 'a deletion makes a void final',
  9063: 'a void moves to another store',
  9727: 'the command voids in a log that was archived and restored',
  25484: 'a split table on DynamoDB is restored from before its void',
};

test.each(Object.entries(SEEDS))(
  'TOT-4, TOT-5: seed %s, in which %s',
  async (seed) => {
    expect(await runModel(`--seed=${seed}`)).toContain('1 passed, 0 failed');
  },
  600_000,
);
