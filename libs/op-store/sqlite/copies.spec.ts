import { chmodSync, copyFileSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import Database from 'better-sqlite3';
import { someOps } from '../testing/index.ts';
import { Scratch } from '../testing/sqlite/scratch.ts';
import { recogniseCopiedFile } from './copies.ts';
import { connectSqlite } from './index.ts';

let scratch: Scratch;
beforeEach(() => void (scratch = new Scratch()));
afterEach(() => scratch.remove());

/** Opens the log as a relay does, and returns whether a timeline began. */
async function run(): Promise<boolean> {
  const { lifetime, close } = await scratch.openWithThread();
  const hasBegun = await lifetime.beginTimeline();
  await close();
  return hasBegun;
}

function inFile(work: (db: Database.Database) => unknown): void {
  const db = new Database(scratch.file);
  work(db);
  db.close();
}

/** Copies until the clock of the file system, which ticks only every few milliseconds, has moved on. */
function copyBack(): void {
  const copy = `${scratch.file}.copy`;
  const bornMs = statSync(scratch.file).birthtimeMs;
  do {
    rmSync(copy, { force: true });
    copyFileSync(scratch.file, copy);
  } while (bornMs > 0 && statSync(copy).birthtimeMs === bornMs);
  renameSync(copy, scratch.file);
}

test('LIF-12: a file that was copied back begins one timeline', async () => {
  expect(await run()).toBe(false);
  copyBack();
  expect([await run(), await run()]).toEqual([true, false]);
});

const startFiles = (): string[] =>
  readdirSync(path.dirname(scratch.file))
    .filter((name) => name.includes('-start-'))
    .map((name) => path.join(path.dirname(scratch.file), name));

/** Copies the log, starts on it once more, and writes the copy over its file. */
async function overwrite(): Promise<void> {
  copyFileSync(scratch.file, `${scratch.file}.copy`);
  await run();
  copyFileSync(`${scratch.file}.copy`, scratch.file);
}

function makeItOlder(): void {
  inFile((db) => db.exec('DROP TABLE log_start'));
  for (const file of startFiles()) rmSync(file);
}

test.each([
  ['this release', () => {}],
  ['an earlier release', makeItOlder],
  ['a clock that is then set back', () => inFile((db) => db.exec('UPDATE log_start SET start_us = start_us * 2'))],
])('LIF-12: a copy from %s that is written over the file begins one timeline', async (_, change) => {
  await run();
  change();
  await overwrite();
  expect([await run(), await run()]).toEqual([true, false]);
});

test.each([
  ['the backup API', (db: Database.Database, copy: string) => db.backup(copy)],
  ['VACUUM INTO', (db: Database.Database, copy: string) => db.exec(`VACUUM INTO '${copy}'`)],
])('LIF-12: a copy of a running log by %s that is put back after its stop begins one timeline', async (_, copyTo) => {
  const { opStore, close } = await scratch.openWithThread();
  await opStore.append('s', someOps(3, 'kept'));
  const db = new Database(scratch.file, { readonly: true });
  await copyTo(db, `${scratch.file}.copy`);
  db.close();
  await opStore.append('s', someOps(5, 'lost'));
  await close();
  copyFileSync(`${scratch.file}.copy`, scratch.file);
  expect([await run(), await run()]).toEqual([true, false]);
});

test('processes that share the log begin no timeline, in whichever order they stop', async () => {
  const [first, second] = [await scratch.openWithThread(), await scratch.openWithThread()];
  await first.close();
  expect(await run()).toBe(false);
  await second.close();
  expect([await run(), startFiles().length]).toEqual([false, 1]);
});

test('a copy that was written over the file begins no second timeline after an earlier release began one', async () => {
  await run();
  await overwrite();
  const { lifetime, close } = await scratch.open();
  scratch.time.advance(1000);
  await lifetime.enable();
  await lifetime.beginTimeline(() => ({}));
  await close();
  expect(await run()).toBe(false);
});

test('a start that is killed between its two writes begins no timeline, and leaves no file for long', async () => {
  await run();
  const [before] = startFiles();
  await run();
  renameSync(startFiles()[0]!, before!);
  expect(await run()).toBe(false);
  writeFileSync(before!, '');
  expect([await run(), startFiles().length]).toEqual([false, 1]);
});

test('a reader leaves it to the relay to recognise a copy', async () => {
  await run();
  copyBack();
  const { file, time } = scratch;
  const reader = await connectSqlite({ file, clock: time, sleeper: time, readsOnly: true });
  expect(await reader.lifetime.log()).toBeNull();
  await reader.close();
  expect(await run()).toBe(true);
});

test.each([
  ['a restart', () => {}],
  ['an upgrade', () => inFile((db) => db.exec('DROP TABLE log_file'))],
  ['an upgrade from a release that notes no starts', makeItOlder],
  ['a new log in place of a deleted one', () => rmSync(scratch.file)],
  ['VACUUM', () => inFile((db) => db.exec('VACUUM'))],
  ['a backup', () => inFile((db) => db.exec(`VACUUM INTO '${scratch.file}.backup'`))],
  ['chmod', () => chmodSync(scratch.file, 0o600)],
  [
    'a move on one disk',
    () => {
      renameSync(scratch.file, `${scratch.file}.moved`);
      renameSync(`${scratch.file}.moved`, scratch.file);
    },
  ],
])('%s begins no timeline', async (_, change) => {
  await run();
  change();
  expect([await run(), await run()]).toEqual([false, false]);
});

const certain = (atUs: bigint) => ({ atUs, isCertain: true });
const changed = (atUs: bigint) => ({ atUs, isCertain: false });

test.each([
  { title: 'no times of birth', births: [certain(0n), certain(0n)], isCopy: false },
  { title: 'times of birth that appear later', births: [certain(0n), certain(5n)], isCopy: false },
  { title: 'times of change instead', births: [changed(5n), changed(6n), changed(7n)], isCopy: false },
  { title: 'times of change, and then the birth', births: [changed(5n), certain(3n)], isCopy: false },
  { title: 'times of change for a while', births: [certain(3n), changed(5n), certain(3n)], isCopy: false },
  { title: 'a birth that a new mount rounds down', births: [certain(1234n), certain(1000n)], isCopy: false },
  { title: 'a new folder, and then a later birth', births: [changed(5n), certain(6n)], isCopy: true },
])('with $title, a copy is seen: $isCopy', async ({ births, isCopy }) => {
  await run();
  inFile((db) => {
    db.exec('DROP TABLE log_file');
    for (const birth of births) recogniseCopiedFile(db, birth);
    expect(db.prepare(`SELECT 1 FROM sqlite_schema WHERE name = 'log_lifetime'`).get() !== undefined).toBe(isCopy);
  });
});

test('a copy in which an earlier release has begun a timeline begins no second one', async () => {
  await run();
  copyBack();
  await run();
  inFile((db) => db.exec(`UPDATE log_file SET born_us = 1; UPDATE log_lifetime SET base = ${Date.now() + 1}000`));
  expect(await run()).toBe(false);
});

test.each([
  ['deleted', () => rmSync(scratch.file)],
  ['replaced', copyBack],
])('a log whose file was %s refuses appends, and is not ready', async (_, change) => {
  const { opStore } = await scratch.open();
  await opStore.append('s', someOps(1));
  change();
  const fault = { code: 'unavailable', outcome: 'not-done', summary: expect.stringMatching(/^ops.sqlite was deleted/) };
  await expect(opStore.append('t', someOps(1))).rejects.toMatchObject(fault);
  await expect(opStore.ping()).rejects.toMatchObject(fault);
});
