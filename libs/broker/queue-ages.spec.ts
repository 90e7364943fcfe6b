import { ManualTime } from '@tidemark/kernel/testing';
import { QueueAges } from './queue-ages.ts';

type Report = [oldest: number, newest: number, ageMs: number];

/** The ages after reports that are one second apart. */
function agesAfter(...reports: Report[]): number[] {
  const time = new ManualTime();
  const ages = new QueueAges(time);
  return reports.map(([oldest, newest, ageMs]) => {
    time.advance(1000);
    return ages.observe('queue', { oldest: BigInt(oldest), newest: BigInt(newest), ageMs });
  });
}

test('OPS-4: the age by a correct server clock is kept', () => {
  expect(agesAfter([1, 5, 700], [5, 9, 1200], [10, 10, 30], [11, 10, 0])).toEqual([700, 1200, 30, 0]);
});

test('OPS-4: with a server clock that is behind, each message ages from when it was first seen', () => {
  expect(agesAfter([1, 5, -9000], [2, 9, -8000], [5, 9, -7000], [6, 9, -7000])).toEqual([0, 1000, 2000, 2000]);
});

test('OPS-4: new messages of a restored queue do not get the age of the lost ones', () => {
  expect(agesAfter([1, 100, 0], [1, 2, 0], [3, 3, 10])).toEqual([0, 1000, 10]);
});

test('OPS-4: no message is too young after more reports than are remembered', () => {
  const growing = Array.from({ length: 1500 }, (_, at): Report => [1, at + 1, 0]);
  expect(agesAfter(...growing, [1400, 1500, 0]).at(-1)).toBeGreaterThanOrEqual(101_000);
});
