import { rmSync, writeFileSync } from 'node:fs';
import { ExportSite, range } from './export-site.ts';

jest.setTimeout(300_000);

let at: ExportSite;
beforeAll(async () => void (at = await ExportSite.start({ calls: {} })));
afterAll(() => at.remove());

async function ids(): Promise<number[]> {
  return JSON.parse((await at.ok('sql lake --json', 'SELECT list(event_id ORDER BY event_id) ids FROM calls')).stdout)
    .ids;
}

test('a split table is one view with the first columns, also when a restore undoes the split', async () => {
  const op = { envelope_version: 1, op_id: 'a', lamport: 1, site: 0, domain: 'event', author: '', wall_clock: '' };
  const event = { target_kind: 'calls', target_id: 'a', field: 'body', op_type: 'set', value: '{"event_id":99}' };
  writeFileSync(at.path('op.json'), JSON.stringify({ ...op, ...event }));
  // Somebody's own stream, which is only named like a partition.
  await at.ok('push 0.calls~1of3 op.json');
  await at.post('calls', range(1, 5));
  await at.ok('export calls lake --columns event_id:integer');
  await at.post('calls', range(6, 10));
  await at.ok('backup backup');
  at.saveTable('calls', { partitions: 2 });
  await at.restart('ingest');
  await at.post('calls', range(11, 40));
  expect((await at.ok('export calls lake')).stderr).toBe(
    '0.calls has 2 partitions; for all of its events, read lake/0.calls/*.parquet and lake/0.calls~*of2/*.parquet\n',
  );
  expect(await at.ids('lake/0.calls~*of2')).toHaveLength(30);
  expect(at.files('lake')).toEqual(['0.calls', '0.calls~1of2', '0.calls~2of2']);
  expect(await ids()).toEqual(range(1, 40));
  expect((await at.ok('sql lake --json', 'FROM calls')).stderr).toBe('');
  rmSync(at.path('lake/0.calls~2of2'), { recursive: true });
  expect((await at.ok('sql lake --json', 'FROM calls')).stderr).toContain('0.calls has files of 1 of 2 partitions');

  await at.killAll();
  rmSync(at.path('data'), { recursive: true });
  await at.ok('restore backup');
  await Promise.all([at.restart('relay'), at.restart('ingest')]);
  await at.fails(/0\.calls~1of2 lacks the op/, 'export calls lake');
  await at.ok('export calls lake --rewind');
  expect(await ids()).toEqual(range(1, 10));

  await at.post('calls', range(11, 40));
  await at.ok('export calls lake');
  await fetch(`${at.urls.relay}/v1/streams/0.calls`, { method: 'DELETE' });
  await at.post('calls', [41]);
  await at.ok('export calls lake --columns event_id:integer');
  expect(await ids()).toEqual([41]);
});
