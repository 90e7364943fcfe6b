import { guessNextPeriod, labelOf, parsePeriod } from './period.ts';

test.each([
  ['2026-04-30T09:59:59Z', '2026-03-01/2026-04-01'],
  ['2026-04-30T10:00:00Z', '2026-04-01/2026-05-01'],
  ['2026-03-31T00:00:00Z', '2026-02-01/2026-03-01'],
  ['2027-01-15T00:00:00Z', '2026-12-01/2027-01-01'],
])('at %s the last month is %s', (now, label) => {
  expect(labelOf(parsePeriod({ month: 'last' }, Date.parse(now)))).toBe(label);
});

test.each([
  [{}, /either --month/],
  [{ from: '2026-04-01' }, /both --from and --to/],
  [{ month: '2026-04', to: '2026-05-01' }, /either --month/],
  [{ month: '2026-13' }, /--month: expected/],
  [{ from: '2026-02-01', to: '2026-02-30' }, /--to: expected/],
])('refuses %j', (values, reason) => {
  expect(() => parsePeriod(values, 0)).toThrow(reason);
});

test.each([
  ['2026-01-17', '2026-02-17', '2026-03-17'],
  ['2026-07-01', '2026-10-01', '2027-01-01'],
  ['2026-04-20', '2026-04-27', '2026-05-04'],
  ['2026-04-20T10:00+02:00', '2026-04-20T11:00+02:00', '2026-04-20T10:00:00.000Z'],
])('after %s to %s it suggests a period until %s', (from, to, next) => {
  expect(guessNextPeriod({ from, to })).toEqual({ from: to, to: next });
});

test('after a part of a month, it suggests a whole one to a monthly job', () => {
  const next = guessNextPeriod({ from: '2026-04-15', to: '2026-05-01' }, { from: '2026-06-01', to: '2026-07-01' });
  expect(labelOf(next)).toBe('2026-05-01/2026-06-01');
});
