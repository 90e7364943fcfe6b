import type { PeriodUnit } from '@tidemark/tables';
import { aTotal, field } from '../testing/totals.ts';
import { Total } from '../totals/total.ts';
import { planQuery } from './plan.ts';

function totalBy(every: PeriodUnit, zone: string): Total {
  const by = [field('time'), null].map((of) => ({ kind: 'period', field: of, every, zone }) as const);
  return new Total(aTotal('usage', { by }));
}

test.each<[PeriodUnit, string, string, string, string]>([
  ['day', 'UTC', '2026-03-31T23:59:59Z', '2026-03-31T00:00:00Z', '2026-04-01T00:00:00Z'],
  ['day', 'America/New_York', '2019-03-01T00:00:00Z', '2019-02-28T00:00:00-05:00', '2019-03-01T00:00:00-05:00'],
  ['day', 'Europe/Berlin', '2026-03-29T00:00:01+01:00', '2026-03-29T00:00:00+01:00', '2026-03-30T00:00:00+02:00'],
  ['day', 'Europe/Berlin', '2026-10-25T00:00:01+02:00', '2026-10-25T00:00:00+02:00', '2026-10-26T00:00:00+01:00'],
  ['day', 'America/Sao_Paulo', '2018-11-03T12:00:00Z', '2018-11-03T00:00:00-03:00', '2018-11-04T01:00:00-02:00'],
  ['day', 'Pacific/Apia', '2011-12-29T12:00:00-10:00', '2011-12-29T00:00:00-10:00', '2011-12-31T00:00:00+14:00'],
  ['month', 'UTC', '2026-01-31', '2026-01-01T00:00:00Z', '2026-02-01T00:00:00Z'],
  ['month', 'UTC', '2028-02-02', '2028-02-01T00:00:00Z', '2028-03-01T00:00:00Z'],
  ['hour', 'Europe/Berlin', '2026-10-25T02:30:00+02:00', '2026-10-25T02:00:00+02:00', '2026-10-25T02:00:00+01:00'],
  ['hour', 'Asia/Kolkata', '2026-03-01T00:00:00Z', '2026-03-01T05:00:00+05:30', '2026-03-01T06:00:00+05:30'],
  ['minute', 'UTC', '2026-12-31T23:59:59.999Z', '2026-12-31T23:59:00Z', '2027-01-01T00:00:00Z'],
])('QRY-2: by %s in %s, the bound %s is refused with both of its neighbours', (every, zone, time, start, end) => {
  const total = totalBy(every, zone);
  for (const name of ['from', 'arrived_from'])
    expect(() => planQuery(total, { [name]: time })).toThrow(
      `use ${start} to include that ${every}, or ${end} to leave it out`,
    );
  for (const name of ['to', 'arrived_to'])
    expect(() => planQuery(total, { [name]: time })).toThrow(
      `"${name}" is exclusive, so use ${end} to include that ${every}, or ${start} to leave it out`,
    );
  const [range] = planQuery(total, { from: start, to: end }).filters;
  expect(range).toEqual({ kind: 'range', fromMs: Date.parse(start), toMs: Date.parse(end) });
});

test('QRY-2: a bound in the last period of the year 9999 has no later neighbour', () => {
  expect(() => planQuery(totalBy('day', 'UTC'), { to: '9999-12-31T23:59:59Z' })).toThrow('for an open range, omit it');
});
