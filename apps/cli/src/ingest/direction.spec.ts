import { type JsonObject, readJson } from '@tidemark/wire';
import { Direction } from './direction.ts';

const at = (...values: unknown[]): object[] => values.map((value) => ({ at: value }));
const day = (nth: number): string => `2026-03-0${nth}`;

test.each<[string, object[], string | null]>([
  ['falling days with a tie', at(day(3), day(2), day(2), day(1)), 'at'],
  ['rising days', at(day(1), day(2)), null],
  ['one day', at(day(1), day(1)), null],
  ['times that are sorted by key first', at(day(2), day(3), day(1), day(2)), null],
  ['times that rise only by their offsets', at('2026-03-01T10:00:00+02:00', '2026-03-01T09:00:00Z'), null],
  ['falling seconds', at(1_772_000_002, 1_772_000_001), 'at'],
  ['falling American dates', at('3/13/2026', '3/2/2026', '2/3/2026'), 'at'],
  ['rising European dates', at('01.03.2026', '02.03.2026', '13.03.2026', '01.04.2026'), null],
  ['falling European dates', at('01.04.2026', '13.03.2026', '02.03.2026'), 'at'],
  ['falling day numbers of a spreadsheet', at(46_083, '46082,75', 46_082.5), 'at'],
  ['rising day numbers', at(46_082, 46_083), null],
  ['falling numbers that are no days of this century', at(20_002, 20_001), null],
  ['falling seconds beside a rising day number', [2, 1].map((n) => ({ at: 1_772_000_000 + n, n: 46_009 - n })), 'at'],
  ['a rising date beside a falling day number', [2, 1].map((n) => ({ cents: 46_000 + n, at: day(5 - n) })), null],
  ['amounts of which some look like days', [52_000, 1999, 45_000, 89_900, 39_900].map((cents) => ({ cents })), null],
  ['a falling balance on one day', [50_000, 49_200, 48_750].map((balance) => ({ at: day(1), balance })), null],
  ['a falling amount in records sorted by key', [2, 3, 1].map((n, i) => ({ at: day(n), cents: 45_000 - i })), null],
  ['a nested time', at({ made: day(2) }, { made: day(1) }), 'at/made'],
  ['a falling id of ten digits', [{ id: 1_772_000_002 }, { id: 1_772_000_001 }], null],
  ['a falling date beside a rising number', [2, 1].map((n) => ({ at: day(n), order: 1_772_000_009 - n })), 'at'],
  ['a falling date beside a rising one', [2, 1].map((n) => ({ born: day(n), at: day(5 - n) })), null],
  ['a falling date that few records have', [{}, {}, {}, ...at(day(2), day(1))], null],
])('the field that runs backwards in %s', (_, records, field) => {
  const direction = new Direction(['id']);
  for (const record of records) direction.add(readJson(JSON.stringify(record)) as JsonObject);
  expect(direction.findFallingField()).toBe(field);
});
