import * as fc from 'fast-check';
import { findDaysWithoutRows } from './lost-days.ts';

const days = (month: string, first: number, last: number): string[] =>
  Array.from({ length: last - first + 1 }, (_, at) => `2026-${month}-${String(first + at).padStart(2, '0')}`);
const MARCH = days('03', 1, 31);
const APRIL = days('04', 1, 30);
const WITH_CREDIT = [...APRIL, '2026-03-01'];

const find = (stored: string[], files: string[][]) =>
  findDaysWithoutRows(
    stored,
    files.map((file) => new Set(file)),
  );

test.each([
  ['one late row does not cover its month', MARCH, WITH_CREDIT, days('03', 2, 31)],
  ['a rolling export lacks the first days', days('04', 1, 29), days('04', 24, 30), days('04', 1, 23)],
  ['an older export lacks the last days', APRIL, days('04', 1, 10), days('04', 11, 30)],
  ['joined exports cover both months', MARCH, [...MARCH, ...WITH_CREDIT], []],
  ['an export may withdraw a day in its middle', APRIL, APRIL.filter((day) => day !== '2026-04-15'), []],
])('%s', (_, stored, inFiles, lost) => {
  expect(find(stored, [inFiles]).lost).toEqual(lost);
});

test.each([
  ['the edge of March in another zone', [[...MARCH, '2026-04-01'], days('04', 24, 30)], days('04', 2, 23)],
  ["a late row in May's file", [days('04', 1, 10), ['2026-04-30', '2026-05-01']], days('04', 11, 29)],
  ['a weekly file without rows', [days('04', 1, 5), [], days('04', 13, 30)], days('04', 6, 12)],
])('the days between two files are lost, and only withdrawn if the files are joined: %s', (_, files, missing) => {
  expect(find(APRIL, files)).toEqual({ lost: missing, withdrawn: [] });
  expect(find(APRIL, [files.flat()])).toEqual({ lost: [], withdrawn: missing });
});

test('exactly the stored days without a row are reported, and files with every stored day pass', async () => {
  const someDays = fc.subarray([...MARCH, ...APRIL]);
  await fc.assert(
    fc.property(someDays, fc.array(someDays, { maxLength: 4 }), (stored, files) => {
      const inFiles = new Set(files.flat());
      const { lost, withdrawn } = find(stored, files);
      expect([...lost, ...withdrawn].sort()).toEqual(stored.filter((day) => !inFiles.has(day)));
      expect(
        find(
          stored.filter((day) => inFiles.has(day)),
          files,
        ),
      ).toEqual({ lost: [], withdrawn: [] });
    }),
    { numRuns: 500 },
  );
});
