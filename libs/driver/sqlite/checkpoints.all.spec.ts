import { mkdtempSync, renameSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import Database from 'better-sqlite3';
import { BulkCheckpoints } from './checkpoints.ts';

let file: string;
let handle: Database.Database;
let checkpoints: BulkCheckpoints;

beforeEach(() => {
  file = path.join(mkdtempSync(path.join(tmpdir(), 'tidemark-checkpoints-')), 'rows.sqlite');
  handle = new Database(file);
  handle.exec('PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = 0');
  handle.exec('CREATE TABLE t (x); INSERT INTO t VALUES (zeroblob(100000))');
  checkpoints = new BulkCheckpoints(file);
});

afterEach(async () => {
  await checkpoints.ended();
  handle.close();
  rmSync(path.dirname(file), { recursive: true });
});

const isMoved = () => statSync(file).size > 100_000;

test('a backlog waits for a checkpoint after several large transactions', async () => {
  for (let written = 0; written < 3; written++) await checkpoints.after(4096);
  expect(isMoved()).toBe(false);
  await checkpoints.after(4096);
  expect(isMoved()).toBe(true);
});

test('a small write waits for no checkpoint, and has what a backlog left moved behind it', async () => {
  await checkpoints.after(4096);
  for (let written = 0; written < 4; written++) await checkpoints.after(1);
  expect(isMoved()).toBe(false);
  await checkpoints.ended();
  expect(isMoved()).toBe(true);
});

test('a checkpoint that fails does not fail the write before it', async () => {
  await expect(new BulkCheckpoints(`${file}.missing`).after(20_000)).resolves.toBeUndefined();
});

test('nor does one whose thread cannot be started', async () => {
  // Node throws at once if it gets no thread, as it does for data that it cannot send to one.
  const unsendable = Symbol() as unknown as string;
  await expect(new BulkCheckpoints(unsendable).after(20_000)).resolves.toBeUndefined();
});

test('checkpoints continue after one that succeeded, one that failed, and the end of the thread', async () => {
  const fail = async () => {
    renameSync(file, `${file}.away`);
    await checkpoints.after(20_000);
    renameSync(`${file}.away`, file);
  };
  for (const before of [() => checkpoints.after(20_000), fail, () => checkpoints.ended()]) {
    await before();
    const { size } = statSync(file);
    handle.exec('INSERT INTO t VALUES (zeroblob(100000))');
    await checkpoints.after(20_000);
    expect(statSync(file).size).toBeGreaterThan(size);
  }
});
