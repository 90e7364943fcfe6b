import type { TotalRule } from '@tidemark/tables';
import { readJson } from '@tidemark/wire';
import { aTotal, field } from '../testing/totals.ts';
import { type Group, Total } from './total.ts';

/** The bodies by id. A group is stored and read again after each event, and must end like one that never was. */
function totalOf(rule: TotalRule, ...records: string[]): Record<string, string> {
  const total = new Total(rule);
  const [kept, bodies] = [new Map<string, Group>(), new Map<string, string>()];
  for (const [nth, record] of records.entries()) {
    const event = { seq: BigInt(nth + 1), record: readJson(record), arrivedAt: '2026-03-01T10:15:00.000Z' };
    const placed = total.place(event);
    if (placed === null) continue;
    const body = bodies.get(placed.id);
    const read = body === undefined ? total.begin(placed) : total.groupOf(placed.id, body, 0n);
    kept.set(placed.id, kept.get(placed.id) ?? total.begin(placed));
    for (const group of [read, kept.get(placed.id)!]) total.add(group, event, placed);
    expect(total.bodyOf(read)).toBe(total.bodyOf(kept.get(placed.id)!));
    bodies.set(placed.id, total.bodyOf(read));
  }
  return Object.fromEntries(bodies);
}

test('TOT-1: a total has the count, and exact sums, minima and maxima of numbers and of texts that are numbers', () => {
  const rule = aTotal('t', { by: ['customer'], sum: ['minutes', '/pay/fare'], min: ['/pay/fare'], max: ['minutes'] });
  expect(
    totalOf(
      rule,
      '{"customer":"Bo","minutes":9,"pay":{"fare":0.1}}',
      '{"customer":"Bo","minutes":"10","pay":{"fare":"0.20"}}',
      '{"customer":"Bo","minutes":null}',
      '{"customer":"Al","minutes":9007199254740993}',
    ),
  ).toEqual({
    Bo: '{"customer":"Bo","count":3,"sum":{"minutes":19,"/pay/fare":0.30},"min":{"/pay/fare":0.1},"max":{"minutes":10},"missing":{"minutes":1,"/pay/fare":1}}',
    Al: '{"customer":"Al","count":1,"sum":{"minutes":9007199254740993,"/pay/fare":null},"min":{"/pay/fare":null},"max":{"minutes":9007199254740993},"missing":{"/pay/fare":1}}',
  });
});

test('TOT-1: an amount that is no number is counted as unreadable, once for each event', () => {
  const records = ['{"fare":"12,50"}', '{"fare":2}', '{"fare":[1]}', '{"fare":1,"fare":1}', '{"fare":1e1000}', 'null'];
  expect(totalOf(aTotal('t', { sum: ['fare'], max: ['fare'] }), ...records)).toEqual({
    all: '{"count":6,"sum":{"fare":2},"max":{"fare":2},"unreadable":{"fare":4},"missing":{"fare":1}}',
  });
});

test('TOT-1: a missing member is a group of its own, which no text is mistaken for', () => {
  const values = [
    'null',
    '"null"',
    String.raw`"\"null\""`,
    '""',
    '".."',
    String.raw`"a\u0000"`,
    '7',
    '"7"',
    'true',
    '{"a": [1.0]}',
  ];
  expect(totalOf(aTotal('t', { by: ['c'] }), '{}', ...values.map((value) => `{"c":${value}}`))).toEqual({
    null: '{"c":null,"count":2}',
    '"null"': '{"c":"null","count":1}',
    [String.raw`"\"null\""`]: String.raw`{"c":"\"null\"","count":1}`,
    '""': '{"c":"","count":1}',
    '".."': '{"c":"..","count":1}',
    [String.raw`"a\u0000"`]: String.raw`{"c":"a\u0000","count":1}`,
    7: '{"c":7,"count":2}',
    true: '{"c":true,"count":1}',
    '{"a":[1.0]}': '{"c":{"a":[1.0]},"count":1}',
  });
});

test('TOT-1: where chooses the events, and a period and a member make an id together', () => {
  const day = { kind: 'period', field: field('at'), every: 'day', zone: 'Europe/Berlin' } as const;
  const rule = aTotal('t', { where: '{"paid":true}', by: [day, 'station'] });
  expect(
    totalOf(
      rule,
      '{"paid":true,"at":"2026-03-01T23:30:00Z","station":4}',
      '{"paid":false,"at":"2026-03-01T23:30:00Z","station":4}',
      '{"paid":true,"at":"soon"}',
      '{"paid":true}',
      '{"paid":true,"at":"2026-03-02T08:00:00Z","station":4}',
    ),
  ).toEqual({
    '["2026-03-02T00:00:00+01:00","4"]': '{"at":"2026-03-02T00:00:00+01:00","station":4,"count":2}',
    '[null,null]': '{"at":null,"station":null,"count":2,"unreadable":{"at":1}}',
  });
});

test('a period without a field is that of arrival, and no two members of a body share a name', () => {
  const rule = aTotal('t', { by: [{ kind: 'period', field: null, every: 'hour', zone: 'UTC' }, 'arrived_at'] });
  expect(Object.values(totalOf(rule, '{"arrived_at":1}'))).toEqual([
    '{"arrived_at":"2026-03-01T10:00:00Z","by_arrived_at":1,"count":1}',
  ]);
});

test('TOT-1: names that are too long are shortened, and stay apart', () => {
  const long = '🚲'.repeat(100_000);
  const bodies = totalOf(aTotal('t', { by: ['c'] }), ...['a', 'b', 'a'].map((end) => `{"c":"x${long}${end}"}`));
  const shown = `x${'🚲'.repeat(127)}…`;
  expect(Object.values(bodies)).toEqual([`{"c":"${shown}","count":2}`, `{"c":"${shown}","count":1}`]);
  for (const id of Object.keys(bodies)) expect(id).toMatch(new RegExp(`^${shown}[0-9a-f]{32}$`));
});
