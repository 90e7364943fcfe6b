import { type DeliveredRun, countOf, openOf, postpone, redeliver, runsIn, settle, unionOf } from './places.ts';

const run = (first: number, last: number, attempt = 1, dueUs = 0): DeliveredRun => ({
  first: BigInt(first),
  last: BigInt(last),
  attempt,
  dueUs: BigInt(dueUs),
});
const places = (...numbers: number[]): bigint[] => numbers.map(BigInt);

test('runs are stored as four numbers each', () => {
  const runs = [run(1, 3), run(7, 7, 4, 99)];
  expect(openOf(runs)).toBe('{1,3,1,0,7,7,4,99}');
  expect(runsIn([1n, 3n, 1n, 0n, 7n, 7n, 4n, 99n])).toEqual(runs);
  expect(countOf(runs)).toBe(4n);
});

test.each([
  ['all of a run', [run(1, 3)], places(1, 2, 3), [], places(1, 2, 3)],
  ['its start', [run(1, 3)], places(1), [run(2, 3)], places(1)],
  ['its middle', [run(1, 5)], places(3), [run(1, 2), run(4, 5)], places(3)],
  ['its end, and what is in no run', [run(1, 3)], places(9, 3, 3), [run(1, 2)], places(3)],
  ['places of several runs', [run(1, 2), run(5, 6)], places(6, 2), [run(1, 1), run(5, 5)], places(2, 6)],
])('BRK-5: settling %s leaves the others', (_what, runs, settled, left, taken) => {
  expect(settle(runs, settled)).toEqual({ left, taken });
});

test('BRK-5: what is due is delivered again, oldest first, with the next attempt, and no more than was asked for', () => {
  const runs = [run(7, 9, 1, 50), run(1, 4, 2, 50), run(5, 6, 1, 51)];
  const { left, given } = redeliver(runs, 5, 50n, 80n);
  expect(given).toEqual([run(1, 4, 3, 80), run(7, 7, 2, 80)]);
  expect(left).toEqual([run(1, 4, 3, 80), run(5, 6, 1, 51), run(7, 7, 2, 80), run(8, 9, 1, 50)]);
});

test('BRK-5: postponed places keep their attempt, and become one run again', () => {
  expect(postpone([run(1, 6, 2, 50)], places(4, 3, 9), 80n)).toEqual([
    run(1, 2, 2, 50),
    run(3, 4, 2, 80),
    run(5, 6, 2, 50),
  ]);
});

test('BRK-5: a new consumer begins with what some other has not settled', () => {
  const union = unionOf(
    [
      [run(1, 3, 5, 70), run(10, 20)],
      [run(3, 4), run(8, 8)],
    ],
    12n,
  );
  expect(union).toEqual([run(1, 4, 0), run(8, 8, 0), run(10, 12, 0)]);
});
