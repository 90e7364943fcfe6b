import { type RoundBounds, planPushRound } from './push-round.ts';

const MIB = 1024 * 1024;
const whole: RoundBounds = { pushesMax: Infinity, transactionOps: null };
const split: RoundBounds = { pushesMax: Infinity, transactionOps: 3 };

/** Each push as its ops, those that earlier rounds took, and its bytes. */
type Row = readonly [
  what: string,
  waiting: readonly (readonly number[])[],
  bounds: RoundBounds,
  taken: readonly number[],
];

const rows: readonly Row[] = [
  ['no push', [], whole, []],
  ['all that wait', [[1], [500], [0], [2]], whole, [1, 500, 0, 2]],
  ['4000 ops', [[2500], [1500], [1]], whole, [2500, 1500]],
  ['no part of a push that does not fit', [[2500], [2500], [1]], whole, [2500]],
  ['one push, however many ops it has', [[5000], [1]], whole, [5000]],
  [
    '16 MiB',
    [
      [1, 0, 8 * MIB],
      [1, 0, 8 * MIB],
      [1, 0, 1],
    ],
    whole,
    [1, 1],
  ],
  [
    'one push, however many bytes it has',
    [
      [1, 0, 20 * MIB],
      [1, 0, 1],
    ],
    whole,
    [1],
  ],
  ['as many pushes as are allowed', [[1], [1], [1]], { ...whole, pushesMax: 2 }, [1, 1]],
  ['a transaction, filled to its last op', [[2], [2], [2]], split, [2, 1]],
  ['what earlier rounds left of a push', [[7, 5], [2]], split, [2, 1]],
  ['an empty push, while there is room', [[1], [0], [1]], split, [1, 0, 1]],
  ['nothing more when the transaction is full', [[3], [0]], split, [3]],
  ['one push of a transaction that has room', [[4, 3], [1]], { ...split, pushesMax: 1 }, [1]],
];

test.each(rows)('RLY-8: a round takes %s', (_what, waiting, bounds, taken) => {
  const pushes = waiting.map(([ops = 0, before = 0, bytes = 0]) => ({ ops: { length: ops }, taken: before, bytes }));
  expect(planPushRound(pushes, bounds)).toEqual(taken);
});

describe.each([whole, split])('a conditional push, with $transactionOps ops in a transaction', (bounds) => {
  const plain = { ops: { length: 1 }, taken: 0, bytes: 0 };
  const conditional = { ...plain, ops: { length: 5 }, condition: {} };

  test('CON-7: has a round of its own, with all its ops', () => {
    expect(planPushRound([conditional, plain], bounds)).toEqual([5]);
  });

  test('CON-7: ends the round before it, so that no later push overtakes it', () => {
    expect(planPushRound([plain, conditional, plain], bounds)).toEqual([1]);
  });
});
