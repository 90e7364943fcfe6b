import fs from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { ManualTime, SeededRandom, until } from '@tidemark/kernel/testing';
import { FileStamps, statExactly } from './file-stamps.ts';
import { secretEntry } from './secrets.ts';
import { type SettingsFolder, settingsFolder } from './settings-folder.ts';

const EXT4 = 0xef53;
const NFS = 0x6969;
const JOBS = 'tables/acme/tables/jobs.json';

let root: string;
const at = (name: string) => path.join(root, name);
const changedAtMs = (name: string) => fs.statSync(at(name)).ctimeMs;
const text = (text: string) => ({ kind: 'text', text });

beforeEach(() => {
  root = fs.mkdtempSync(path.join(tmpdir(), 'tidemark-folder-'));
  write(JOBS, 'one');
});
afterEach(() => {
  jest.restoreAllMocks();
  fs.rmSync(root, { recursive: true });
});

function write(name: string, content: string): void {
  fs.mkdirSync(path.dirname(at(name)), { recursive: true });
  fs.writeFileSync(at(name), content);
}

/** Opens the folder with a clock by which the table's file is `ageMs` old. */
async function open({ ageMs = 3_600_000, type = EXT4 } = {}) {
  jest.spyOn(fs.promises, 'statfs').mockResolvedValue({ ...fs.statfsSync(root), type });
  // The files only seem old, so wait until a change gets a later ctime than theirs.
  write('before', '');
  await until(() => {
    write('after', 'x');
    return changedAtMs('after') > changedAtMs('before');
  });
  const time = new ManualTime(Math.floor(changedAtMs(JOBS)) + ageMs);
  const runtime = { clock: time, sleeper: time, random: new SeededRandom(1) };
  const folder = settingsFolder(at('tables'), at('secrets'), runtime);
  return { folder, time, first: await read(folder) };
}

/** Each read of a file makes a new object, so the same object shows that the file was skipped. */
async function read(folder: SettingsFolder, name = 'tables/jobs.json') {
  return (await folder.read()).get('acme')?.get(name);
}

test('an old, unchanged file is not read again, even if another tenant changes', async () => {
  const { folder, first } = await open();
  expect(first).toEqual(text('one'));
  expect(await read(folder)).toBe(first);
  write('tables/other/tables/jobs.json', 'two');
  expect([...(await folder.read()).keys()]).toEqual(['acme', 'other']);
  expect(await read(folder)).toBe(first);
});

test('a file that had changed within two seconds of its last read is read again', async () => {
  const { folder, time, first } = await open({ ageMs: 1900 });
  time.advance(5000);
  const second = await read(folder);
  expect(second).not.toBe(first);
  expect(await read(folder)).toBe(second);
});

test('an edit that keeps the size and the mtime is found', async () => {
  fs.utimesSync(at(JOBS), 1000, 1000);
  const { folder } = await open();
  write(JOBS, 'two');
  fs.utimesSync(at(JOBS), 1000, 1000);
  expect(await read(folder)).toEqual(text('two'));
});

test.each(['tables/calls.json', 'tenant.json'])('a new %s is found', async (name) => {
  const { folder } = await open();
  write(`tables/acme/${name}`, 'two');
  expect(await read(folder, name)).toEqual(text('two'));
});

test.each([JOBS, 'tables/acme'])('the removal of %s is found', async (name) => {
  const { folder } = await open();
  fs.rmSync(at(name), { recursive: true });
  expect(await read(folder)).toBeUndefined();
});

test.each(['acme', 'acme/tables/jobs.json'])('a swapped link behind %s is found, as in a ConfigMap', async (name) => {
  for (const version of ['one', 'two']) write(`tables/..${version}/acme/tables/jobs.json`, version);
  fs.symlinkSync('..one', at('tables/..data'));
  fs.rmSync(at(`tables/${name}`), { recursive: true });
  fs.symlinkSync(at(`tables/..data/${name}`), at(`tables/${name}`));
  const { folder } = await open();
  fs.symlinkSync('..two', at('tables/..next'));
  fs.renameSync(at('tables/..next'), at('tables/..data'));
  expect(await read(folder)).toEqual(text('two'));
});

test('a link that is swapped during a read, and swapped back before the next, is found', async () => {
  for (const version of ['one', 'two']) write(version, version);
  const pointTo = (version: string) => {
    fs.symlinkSync(version, at('next'));
    fs.renameSync(at('next'), at('current'));
  };
  pointTo('one');
  fs.rmSync(at(JOBS));
  fs.symlinkSync(at('current'), at(JOBS));
  const stat = jest.spyOn(fs.promises, 'stat').mockImplementation(async (file) => {
    const stats = fs.statSync(file, { bigint: true });
    if (file === at(JOBS)) pointTo('two');
    return stats;
  });
  const { folder, first } = await open();
  expect(first).toEqual(text('two'));
  stat.mockRestore();
  pointTo('one');
  expect(await read(folder)).toEqual(text('one'));
});

test('a broken link is read once its target exists', async () => {
  fs.symlinkSync(at('target'), at('tables/acme/tenant.json'));
  const { folder } = await open();
  write('target', 'two');
  expect(await read(folder, 'tenant.json')).toEqual(text('two'));
});

test('a changed or removed secret of an unchanged table is found', async () => {
  write(JOBS, JSON.stringify({ sender: { secret: 'key' } }));
  write('secrets/key', 'one');
  const { folder } = await open();
  write('secrets/key', 'two');
  expect(await read(folder, secretEntry('key'))).toEqual(text('two'));
  fs.rmSync(at('secrets/key'));
  expect(await read(folder, secretEntry('key'))).toMatchObject({ kind: 'unreadable' });
});

test('on a file system that may cache stat, every file is read again', async () => {
  const { folder, first } = await open({ type: NFS });
  expect(await read(folder)).not.toBe(first);
});

test('a file on another device than the folder never counts as unchanged', async () => {
  const { dev } = await statExactly(at(JOBS));
  const stamps = new FileStamps(dev + 1n, Infinity);
  await stamps.stat(at(JOBS));
  expect(stamps.areCurrent()).toBe(false);
});

test('a skipped tenant stays watched, and after a reported change every file is read again', async () => {
  write('tables/other/tables/jobs.json', 'one');
  const { folder, first } = await open();
  const changed = Promise.withResolvers<void>();
  const watch = folder.watch(changed.resolve);
  expect(await read(folder)).toBe(first);
  write('tables/other/tables/jobs.json', 'two');
  await changed.promise;
  expect(await read(folder)).not.toBe(first);
  watch.close();
});
