import { expectKeptPlansToSuit, IDS, scratchTest } from '../testing/postgres/plans.ts';

/** The ops and streams of the log when it is analysed. */
const STATISTICS = {
  missing: null,
  'of an empty log': [0, 1],
  'of one op': [1, 1],
  'of a short stream': [60, 1],
  'of a few single ops': [60, 60],
  'of single ops': [500, 500],
  'of many single ops': [10_000, 10_000],
} as const;

for (const [statistics, analyzed] of Object.entries(STATISTICS))
  for (const [ids, opId] of Object.entries(IDS))
    scratchTest(`kept plans suit a grown log, with ${ids} ids and statistics ${statistics}`, (scratch) =>
      expectKeptPlansToSuit(scratch, analyzed, opId),
    );
