import { memberField } from '@tidemark/wire';
import { type TableSettings, fixedTables, openTable } from './tables.ts';
import { IngestWorld, LEASE_MS, key } from './testing/world.ts';

function withTable(settings: Partial<TableSettings> = {}): IngestWorld {
  return new IngestWorld({
    tables: fixedTables({ '0': [{ ...openTable('events'), ...settings }] }),
    windowRecordsMax: 2,
  });
}

/** For each record `ok`, or its `content`. Nothing reads the queue, so all events stay in it. */
async function contents(world: IngestWorld, ...records: object[]): Promise<string[]> {
  const { body } = await world.post(JSON.stringify(records), { hasDetails: true });
  return body.results.map(({ content = 'ok' }) => content);
}

const [A, B] = [
  { event_id: 'x', n: 1, of: 'ann' },
  { event_id: 'x', n: 2, of: 'ann' },
];

test.each<[string, Partial<TableSettings>]>([
  ['an open table', {}],
  ['a table with an entity', { entity: memberField('of') }],
  ['a table with a retention', { retentionMs: 600_000 }],
])('ING-13: in %s a repeat is told from another record, within a window, a request and later', async (_, settings) => {
  const world = withTable(settings);
  const later = { ...B, event_id: 'y' };
  expect(await contents(world, A, B, A, B, later, B)).toEqual([
    'ok',
    'different',
    'same',
    'different',
    'ok',
    'different',
  ]);
  expect(await contents(world, B, A)).toEqual(['different', 'same']);
  expect(await world.queuedIds()).toEqual(['x', 'y']);
});

test('ING-13: after its retention an id stands for the new record', async () => {
  const world = withTable({ retentionMs: 600_000 });
  await contents(world, A);
  world.time.advance(600_000);
  expect([await contents(world, B), await contents(world, A, B)]).toEqual([['ok'], ['different', 'same']]);
});

test('ING-13: an id without a fingerprint is not compared, and only a request for details is told', async () => {
  const world = withTable();
  await world.dedupe.commit(await world.dedupe.reserve([key('x')], LEASE_MS), 0);
  expect(await contents(world, A, B)).toEqual(['unknown', 'unknown']);
  expect((await world.post(JSON.stringify(A), { hasDetails: true })).body).toEqual({
    duplicate: true,
    content: 'unknown',
  });
  expect((await world.post(JSON.stringify(A))).body).toEqual({ duplicate: true });
});

test('ING-13: records are compared, and shown by a dry run, with their rewritten times and added members', async () => {
  const checks = [{ column: 'of', kind: 'eq', from: { kind: 'claim', name: 'sub' } }] as const;
  const world = withTable({
    timestamps: [{ ...memberField('at'), epoch: null }],
    grants: [{ role: 'user', columns: null, checks }],
  });
  await contents(world, { event_id: 'opens the queue' });
  async function send(how: 'ingest' | 'dryRun', sub: string, at: string): Promise<unknown> {
    const [sender, body] = [{ roles: ['user'], claims: { sub } }, Buffer.from(JSON.stringify({ event_id: 'x', at }))];
    const head = { tenant: '0', table: 'events', contentType: 'application/json', sender };
    return JSON.parse((await world.service[how]({ ...head, body, receivedMs: 0, hasDetails: true })).body);
  }
  const [local, utc] = ['2026-05-01 14:00:00+02', '2026-05-01T12:00:00Z'];
  expect(await send('dryRun', 'ann', local)).toEqual({
    valid: true,
    record: `{"event_id":"x","at":"${utc}","of":"ann"}`,
  });
  expect(await send('ingest', 'ann', local)).toEqual({ ok: true });
  expect(await send('ingest', 'ann', local)).toEqual({ duplicate: true, content: 'same' });
  expect(await send('ingest', 'ann', utc)).toEqual({ duplicate: true, content: 'same' });
  expect(await send('ingest', 'bob', local)).toEqual({ duplicate: true, content: 'different' });
});

test('a table without deduplication stores and counts repeats, claims no id, and logs no warning', async () => {
  const world = new IngestWorld({ tables: fixedTables({ 0: [{ ...openTable('events'), dedupe: false }] }) });
  const reserve = jest.spyOn(world.dedupe, 'reserve');
  for (const id of ['"a"', '"a"', '{}']) expect((await world.post(`{"event_id":${id}}`)).body).toEqual({ ok: true });
  expect(await world.queuedIds()).toEqual([null, null, null]);
  expect(reserve).not.toHaveBeenCalled();
  expect([world.counts, world.lines]).toEqual([{ stored: 3, missing_id: 3 }, []]);
  expect(world.service.listTables({ tenant: '0', mayReach: () => true }).body).toContain('"dedupe":false');
});
