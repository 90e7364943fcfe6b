import type { PeriodUnit } from '@tidemark/tables';
import { JsonNumber } from '@tidemark/wire';
import { Periods } from './periods.ts';

test.each<[PeriodUnit, string, string, string]>([
  ['minute', 'UTC', '2026-03-01T10:15:59.999Z', '2026-03-01T10:15:00Z'],
  ['minute', 'UTC', '2016-12-31T23:59:60Z', '2016-12-31T23:59:00Z'],
  ['hour', 'UTC', '2026-03-01 00:15+0530', '2026-02-28T18:00:00Z'],
  ['day', 'UTC', '1969-12-31T23:59:59Z', '1969-12-31T00:00:00Z'],
  ['day', 'UTC', '0001-01-01T00:00:00Z', '0001-01-01T00:00:00Z'],
  ['month', 'UTC', '2024-02-29', '2024-02-01T00:00:00Z'],
  ['day', 'Europe/Berlin', '2026-03-01T23:30:00Z', '2026-03-02T00:00:00+01:00'],
  ['day', 'Europe/Berlin', '2026-03-01 23:30:00', '2026-03-01T00:00:00+01:00'],
  ['day', 'Europe/Berlin', '2026-03-29T21:59:00Z', '2026-03-29T00:00:00+01:00'],
  ['day', 'Europe/Berlin', '2026-03-29T22:00:00Z', '2026-03-30T00:00:00+02:00'],
  ['month', 'Europe/Berlin', '2026-10-31T22:59:00Z', '2026-10-01T00:00:00+02:00'],
  ['hour', 'Europe/Berlin', '2026-10-25T00:30:00Z', '2026-10-25T02:00:00+02:00'],
  ['hour', 'Europe/Berlin', '2026-10-25T01:30:00Z', '2026-10-25T02:00:00+01:00'],
  ['hour', 'Europe/Berlin', '2026-10-25 02:30', '2026-10-25T02:00:00+02:00'],
  ['hour', 'Europe/Berlin', '2026-10-25 03:30', '2026-10-25T03:00:00+01:00'],
  ['hour', 'Asia/Kathmandu', '2026-03-01T00:20:00Z', '2026-03-01T06:00:00+05:45'],
  ['day', 'America/St_Johns', '2026-01-01T03:00:00Z', '2025-12-31T00:00:00-03:30'],
  // The clocks jumped from midnight to one.
  ['day', 'America/Sao_Paulo', '2018-11-04T12:00:00Z', '2018-11-04T01:00:00-02:00'],
  ['day', 'America/Sao_Paulo', '2018-11-04', '2018-11-04T01:00:00-02:00'],
  // They showed midnight twice.
  ['day', 'America/Havana', '2023-11-05T05:30:00Z', '2023-11-05T00:00:00-04:00'],
  ['hour', 'UTC', '1772360100', '2026-03-01T10:00:00Z'],
  ['hour', 'UTC', '1772360100123', '2026-03-01T10:00:00Z'],
])('TOT-1: the %s in %s of %s begins at %s', (every, zone, time, start) => {
  expect(new Periods(every, zone).startOf(time)).toBe(start);
});

test.each<[PeriodUnit, string, string, string]>([
  ['day', 'Europe/Berlin', '2026-03-02T00:00:00+02:00', '2026-03-02T00:00:00+01:00'],
  ['month', 'Europe/Berlin', '2026-03-01T00:00:00Z', '2026-03-01T00:00:00+01:00'],
  // Only the current rules skip midnight, and then only the old ones.
  ['day', 'America/Sao_Paulo', '2018-11-04T00:00:00-03:00', '2018-11-04T01:00:00-02:00'],
  ['day', 'America/Sao_Paulo', '2019-11-03T01:00:00-02:00', '2019-11-03T00:00:00-03:00'],
  // The current rules skip the whole day.
  ['day', 'Pacific/Apia', '2011-12-30T00:00:00-10:00', '2011-12-31T00:00:00+14:00'],
])('QRY-1: the stored %s in %s with the name %s counts as %s, and a seek finds it', (every, zone, stored, current) => {
  const periods = new Periods(every, zone);
  expect(periods.currentNameOf(stored)).toBe(current);
  const [low, high] = periods.textRange(Date.parse(current), Date.parse(periods.startAfter(current)!));
  expect([high, stored, low].sort()).toEqual([low, stored, high]);
});

test('a number counts from 1970 only if it has the digits of seconds or milliseconds', () => {
  const starts = ['1772360100.5', '20260301', '1772360100123456'].map((text) =>
    new Periods('day', 'UTC').startOf(new JsonNumber(text)),
  );
  expect(starts).toEqual(['2026-03-01T00:00:00Z', null, null]);
});

test.each([
  '',
  'yesterday',
  '01.03.2026',
  '2026-02-30',
  '2026-13-01',
  '2026-03-00',
  '2026-03-01T24:00:00Z',
  '2026-03-01T10:00+25:00',
  '0000-01-01T00:00+01:00',
  true,
])('%j is no time', (value) => expect(new Periods('day', 'UTC').startOf(value)).toBeNull());
