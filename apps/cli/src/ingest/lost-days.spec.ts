import { findLostDays } from './lost-days.ts';

const days = (month: string, first: number, last: number): string[] =>
  Array.from({ length: last - first + 1 }, (_, at) => `2026-${month}-${String(first + at).padStart(2, '0')}`);
const MARCH = days('03', 1, 31);
const APRIL = days('04', 1, 30);
const WITH_CREDIT = [...APRIL, '2026-03-01'];

test.each([
  ['one late row does not cover its month', MARCH, WITH_CREDIT, days('03', 2, 31)],
  ['a rolling export lacks the first days', days('04', 1, 29), days('04', 24, 30), days('04', 1, 23)],
  ['an older export lacks the last days', APRIL, days('04', 1, 10), days('04', 11, 30)],
  ['joined exports cover both months', MARCH, [...MARCH, ...WITH_CREDIT], []],
  ['an export may withdraw a day in its middle', APRIL, APRIL.filter((day) => day !== '2026-04-15'), []],
])('%s', (_, stored, inFiles, lost) => {
  expect(findLostDays(stored, inFiles)).toEqual(lost);
});
