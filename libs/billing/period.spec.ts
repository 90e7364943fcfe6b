import * as fc from 'fast-check';
import { guessNextPeriod, labelOf, parsePeriod, periodOptions } from './period.ts';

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
  [{ month: 'last', day: '0' }, /--day: expected/],
  [{ month: 'last', day: '32' }, /--day: expected/],
  [{ month: 'last', day: '' }, /--day: expected/],
  [{ month: 'last', day: '17th' }, /--day: expected/],
  [{ day: '17' }, /either --month/],
  [{ from: '2026-04-01', to: '2026-05-01', day: '17' }, /--day: works only with --month/],
  [{ month: '2026-13' }, /--month: expected/],
  [{ from: '2026-02-01', to: '2026-02-30' }, /--to: expected/],
])('refuses %j', (values, reason) => {
  expect(() => parsePeriod(values, 0)).toThrow(reason);
});

test.each([
  ['2026-01-17', '2026-02-17', '2026-03-17'],
  ['2025-12-31', '2026-01-31', '2026-02-28'],
  ['2026-01-31', '2026-02-28', '2026-03-31'],
  ['2026-01-31', '2026-02-07', '2026-02-14'],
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

test('after a part of a cycle, it suggests a whole one to the job of that day', () => {
  const next = guessNextPeriod({ from: '2026-02-20', to: '2026-02-28' }, { from: '2026-03-31', to: '2026-04-30' });
  expect(labelOf(next)).toBe('2026-02-28/2026-03-31');
});

test.each([
  ['17', '2026-04-16T09:59:59Z', '2026-02-17/2026-03-17'],
  ['17', '2026-04-16T10:00:00Z', '2026-03-17/2026-04-17'],
  ['07', '2026-01-02T00:00:00Z', '2025-11-07/2025-12-07'],
  ['31', '2026-03-01T12:05:00Z', '2026-01-31/2026-02-28'],
  ['30', '2028-03-01T12:05:00Z', '2028-01-30/2028-02-29'],
  ['31', '2026-04-01T12:05:00Z', '2026-02-28/2026-03-31'],
])('with --day %s at %s the last period is %s', (day, now, label) => {
  expect(labelOf(parsePeriod({ month: 'last', day }, Date.parse(now)))).toBe(label);
});

describe.each(Array.from({ length: 31 }, (_, index) => index + 1))('the cycle from day %i', (day) => {
  const HOUR_MS = 3_600_000;
  /** `index` counts the months from January 2023. */
  const monthAt = (index: number) => new Date(Date.UTC(2023, index)).toISOString().slice(0, 7);
  const periodAt = (index: number) => parsePeriod({ month: monthAt(index), day: String(day) }, 0);
  const lastAt = (ms: number) => parsePeriod({ month: 'last', day: String(day) }, ms);

  test('has no gap and no overlap in six years, and each suggested command selects the next period', () => {
    for (let index = 0; index < 72; index++) {
      const [period, next] = [periodAt(index), periodAt(index + 1)];
      const daysInMonth = new Date(Date.UTC(2023, index + 1, 0)).getUTCDate();
      expect(period.from).toBe(`${monthAt(index)}-${String(Math.min(day, daysInMonth)).padStart(2, '0')}`);
      expect(period.to).toBe(next.from);
      for (const requested of [undefined, period, periodAt(index + 2)])
        expect(parsePeriod(periodOptions(guessNextPeriod(period, requested)), 0)).toEqual(next);
    }
  });

  test('is billed by a job at 12:05 UTC on that day, or on the next 1st from day 29 on', () => {
    for (let index = 0; index < 72; index++) {
      const runMs = day < 29 ? Date.UTC(2023, index + 1, day, 12, 5) : Date.UTC(2023, index + 2, 1, 12, 5);
      expect(lastAt(runMs)).toEqual(periodAt(index));
    }
  });

  test('has the latest period that has ended at UTC+14 as its last one', async () => {
    const property = fc.property(fc.nat(71), fc.double({ min: 0, max: 1, noNaN: true }), (index, share) => {
      const endMs = Date.parse(periodAt(index).to) - 14 * HOUR_MS;
      const nextEndMs = Date.parse(periodAt(index + 1).to) - 14 * HOUR_MS;
      expect(lastAt(endMs + Math.floor(share * (nextEndMs - 1 - endMs)))).toEqual(periodAt(index));
    });
    await fc.assert(property);
  });
});
