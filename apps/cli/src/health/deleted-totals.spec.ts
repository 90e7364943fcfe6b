import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { deletedTotals } from './deleted-totals.ts';

let folder: string;
beforeAll(() => {
  folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-deleted-totals-'));
  const ofTenant = path.join(folder, 'tables', '0', 'tables');
  mkdirSync(ofTenant, { recursive: true });
  writeFileSync(path.join(ofTenant, 'rides.json'), '{"totals":{"of_all":{"by":[]}}}');
  writeFileSync(path.join(ofTenant, 'clicks.json'), '{}');
});
afterAll(() => rmSync(folder, { recursive: true }));

function warningOf(...rules: object[]): Promise<string | null> {
  const file = path.join(folder, 'retention.json');
  writeFileSync(file, JSON.stringify({ rules }));
  return deletedTotals({ RELAY_RETENTION_FILE: file, TIDEMARK_TABLES_DIR: path.join(folder, 'tables') });
}

const DELETING = { streams: ['0.*'], age: '30d', then: 'delete' };

test('TOT-4: a rule that deletes ops of a table with totals is named with its file and the stream', async () => {
  expect(await warningOf(DELETING)).toBe(
    `${path.join(folder, 'retention.json')} deletes ops of 0.rides: their totals keep them, but can then not be changed or rebuilt`,
  );
});

test('a rule that archives or has no bound, a table without totals and a missing file give no warning', async () => {
  expect(await warningOf({ streams: ['0.rides'], age: '30d' }, DELETING)).toBeNull();
  expect(await warningOf({ streams: ['*'], then: 'delete' })).toBeNull();
  expect(
    await deletedTotals({ RELAY_RETENTION_FILE: path.join(folder, 'none'), TIDEMARK_TABLES_DIR: folder }),
  ).toBeNull();
});
