import { chmodSync, copyFileSync, renameSync, rmSync, statSync } from 'node:fs';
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
