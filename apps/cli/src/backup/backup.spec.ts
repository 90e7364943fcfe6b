import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import Sqlite from 'better-sqlite3';
import { printedBy } from '../testing/printed.ts';

const data = mkdtempSync(path.join(os.tmpdir(), 'tidemark-backup-'));
afterAll(() => rmSync(data, { recursive: true }));
afterEach(() => jest.restoreAllMocks());

test.each([
  ['leaving', 0, /^$/],
  ['sealed', 1, /^nothing was copied: .* log move/],
  ['filling', 1, /^nothing was copied: .* log move/],
  ['returning', 1, /^nothing was copied: .* log move/],
  ['filled', 0, /^$/],
])('the backup of a log that a move has marked as %s exits with %i', async (state, code, message) => {
  const [file, folder] = [path.join(data, `${state}.sqlite`), path.join(data, state)];
  const db = new Sqlite(file).exec('PRAGMA journal_mode = WAL; CREATE TABLE stream_ops (stream_id, seq, op_id)');
  db.exec(`CREATE TABLE log_move AS SELECT '${state}' AS state`).close();
  jest.replaceProperty(process, 'env', { TIDEMARK_DATA: data, RELAY_SQLITE_FILE: file });
  expect(await printedBy(['backup', folder])).toMatchObject({ code, stderr: expect.stringMatching(message) });
  expect(existsSync(folder)).toBe(code === 0);
});

test.each([
  ['backup', ['backup', path.join(data, 'never')]],
  ['log pack', ['log', 'pack', '--yes']],
])('%s refuses a sealed log, and one whose mark is unreadable', async (name, args) => {
  const file = path.join(data, `${name}.sqlite`);
  new Sqlite(file).exec(`CREATE TABLE log_move AS SELECT 'sealed' AS state`).close();
  jest.replaceProperty(process, 'env', { TIDEMARK_DATA: data, RELAY_SQLITE_FILE: file });
  expect(await printedBy(args)).toMatchObject({ code: 1, stderr: expect.stringMatching(/^nothing was .* log move/) });
  writeFileSync(file, 'x'.repeat(5000));
  expect(await printedBy(args)).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/^nothing was .* cannot read/),
  });
});
