import { ManualTime } from '@tidemark/kernel/testing';
import { LimitedLog } from './observe.ts';
import { IngestWorld, NDJSON, key } from './testing/world.ts';
import { fixedTables, openTable } from './tables.ts';

test('rejected records are counted once each, by reason', async () => {
  const tables = fixedTables({ '0': [{ ...openTable('events'), requireId: true }] });
  const world = new IngestWorld({ tables });
  await world.post('{"event_id":\n[]\n{"event_id":{}}\n{"event_id":1,"event_id":2}\n{}\n{}\n{"event_id":"a"}', NDJSON);
  expect(world.details).toEqual([
    '1 0/events rejected: json',
    '1 0/events rejected: shape',
    '1 0/events rejected: id',
    '1 0/events rejected: repeated',
    '2 0/events rejected: missing_id',
    '1 0/events published: stored',
  ]);
  expect(world.counts).toEqual({ rejected: 6, missing_id: 2, stored: 1 });
});

test('events are counted by the answer of the queue', async () => {
  const world = new IngestWorld({ publishesInFlightMax: 1 });
  world.endPublish(2, 'full');
  await world.post('{"event_id":"a"}\n{"event_id":"b"}\n{"event_id":"c"}', NDJSON);
  expect(world.details).toEqual(['1 0/events published: stored', '1 0/events published: full']);
});

test('a record whose id another request holds counts as in_flight, the others of its window as unsent', async () => {
  const world = new IngestWorld();
  await world.dedupe.reserve([key('b')], 30_000);
  await world.post('{"event_id":"a"}\n{"event_id":"b"}', NDJSON);
  expect(world.counts).toEqual({ unsent: 1, in_flight: 1 });
});

test('the time of a window is from reading its records to committing its ids', async () => {
  const world = new IngestWorld();
  world.beforePublish(1, async () => world.time.advance(250));
  await world.post('{"event_id":"a"}');
  await world.post('{"event_id":"b"}');
  expect(world.windowsMs).toEqual([250, 0]);
});

test('a lasting problem is logged once a minute', async () => {
  const world = new IngestWorld();
  for (let i = 0; i < 70; i++) {
    await world.post('{}');
    world.time.advance(1000);
  }
  expect(world.lines).toEqual(Array(2).fill('warn: records without dedupe id'));
});

function limited() {
  const lines: [string, object, string][] = [];
  const to = (level: string) => (fields: object, message: string) => void lines.push([level, fields, message]);
  const time = new ManualTime();
  return { lines, time, log: new LimitedLog({ info: to('info'), warn: to('warn'), error: to('error') }, time) };
}
const about = (table: string, tenant = '0') => ({ tenant, table });

test('a repeated message is logged once a minute for each tenant and table, with the number of suppressed lines', () => {
  const { lines, time, log } = limited();
  for (let second = 0; second < 61; second++) {
    log.warn(about('a'), 'full');
    time.advance(1000);
  }
  log.warn(about('a'), 'full');
  expect(lines).toEqual([
    ['warn', about('a'), 'full'],
    ['warn', { ...about('a'), left_out: 59 }, 'full'],
  ]);
});

test('other tables, tenants, messages and levels are limited separately', () => {
  const { lines, log } = limited();
  log.warn(about('a'), 'full');
  log.warn(about('b'), 'full');
  log.warn(about('a', 't'), 'full');
  log.warn(about('a'), 'late');
  log.error(about('a'), 'full');
  log.info(about('a'), 'full');
  expect(lines).toHaveLength(6);
});
