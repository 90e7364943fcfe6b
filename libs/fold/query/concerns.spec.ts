import { Concerns } from './concerns.ts';

const period = { field: 'time', zone: 'Europe/Berlin', from: '2026-02-28T23:00:00Z', to: '2026-03-31T22:00:00Z' };
const scope = { period, where: '{"type":"call","units":{"gt":0}}' };
const CUTOFF = '2026-04-02T00:00:00Z';
const march = new Concerns(scope, CUTOFF, '{"/data/customer":["acme",42]}');

test.each([
  ['{"data":{"customer":"acme"}}', true],
  ['{"data":{"customer":"globex"}}', false],
  ['{"data":{"customer":"42"}}', true],
  ['{"data":{"customer":42.0}}', true],
  ['{"data":{"customer":43}}', false],
  ['{"data":{"customer_id":"globex"}}', true],
  ['{"data":{"customer":""}}', true],
  ['{"data":{"customer":["acme"]}}', true],
  ['{"data":{"customer":"globex","customer":"initech"}}', true],
  ['{"data":{"customer":"globex"', true],
  [null, true],
  ['{"type":"login"}', false],
  ['{"type":"call","units":0}', false],
  ['{"type":"call","units":"1,5"}', true],
  ['{"time":"1970-01-01"}', true],
])('QRY-8: the record %s, which arrived in the range, concerns the invoice: %s', (text, concerns) => {
  expect(march.includes(Date.parse('2026-03-05'), text)).toBe(concerns);
});

test.each([
  [period.from, null, true],
  ['2026-02-28T22:59:59.999Z', null, false],
  ['2026-04-01T23:59:59.999Z', null, true],
  [CUTOFF, '2026-03-05', false],
  ['unknown', null, true],
  ['2026-02-10', '2026-03-01 00:30', true],
  ['2026-02-10', '2026-02-28 23:30', false],
  ['2026-02-10', '2026-04-01', false],
])('QRY-8: a record that arrived at %s with the time %s concerns the invoice: %s', (arrival, time, concerns) => {
  expect(march.includes(Date.parse(arrival), JSON.stringify({ time }))).toBe(concerns);
});

test.each([
  ['"ok"', true],
  ['"failed"', false],
  ['500', false],
  ['"200"', true],
  ['true', true],
  ['null', true],
])('QRY-8: a record with the status %s concerns a total that lists its statuses: %s', (status, concerns) => {
  expect(new Concerns({ where: '{"status":["ok",200]}' }).includes(0, `{"status":${status}}`)).toBe(concerns);
});

test('QRY-8: arrived_from replaces the start of the range', () => {
  const late = new Concerns({ period, arrived_from: CUTOFF });
  expect(late.includes(Date.parse('2026-03-05'), '{"time":"2026-03-05"}')).toBe(false);
  expect(late.includes(Date.parse(CUTOFF), null)).toBe(true);
});

test.each([
  ['2026-12-05T00:00:00Z', '2026-12-05T00:00:00Z', false],
  ['2026-12-05T00:00:00Z', period.to, false],
  ['2026-12-05T00:00:00Z', '2026-12-06T00:00:00Z', false],
  ['2026-12-05T00:00:00Z', '2026-12-06T00:00:01Z', true],
  ['2026-12-05T00:00:00Z', '2026-03-31T21:59:59Z', true],
  ['2026-12-05T00:00:00Z', 'yesterday', true],
  ['2026-03-31T12:00:00Z', '2026-04-01T00:00:00Z', false],
  ['unknown', '2026-12-05T00:00:00Z', true],
])(
  'QRY-8: without a cutoff, a record that arrived at %s with the time %s concerns March: %s',
  (arrival, time, concerns) => {
    expect(new Concerns({ period }).includes(Date.parse(arrival), JSON.stringify({ time }))).toBe(concerns);
  },
);

test('QRY-8: a record with true concerns a total that spells it "t"', () => {
  expect(new Concerns({ where: '{"paid":["t",false]}' }).includes(0, '{"paid":true}')).toBe(true);
});
