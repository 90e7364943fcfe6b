import {
  existsSync,
  globSync,
  readFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import Sqlite from 'better-sqlite3';
import { commandSettings } from '@tidemark/stores/settings';
import type { Call } from '../kit/command.ts';
import { copyBackup } from './files.ts';

let folder: string;
const at = (...names: string[]) => path.join(folder, ...names);

beforeEach(() => {
  folder = mkdtempSync(path.join(tmpdir(), 'tidemark-restore-'));
  mkdirSync(at('backup', 'queue'), { recursive: true });
  const files = ['queue/queue.sqlite', 'relay.sqlite'];
  for (const file of files) new Sqlite(at('backup', file)).exec('CREATE TABLE rows (n)').close();
  writeFileSync(at('backup', 'backup.json'), JSON.stringify({ folder: at('backup'), files }));
  jest.spyOn(process.stdout, 'write').mockReturnValue(true);
});
afterEach(() => {
  jest.restoreAllMocks();
  rmSync(folder, { recursive: true });
});

const restore = (env: NodeJS.ProcessEnv = {}, ...flags: string[]) => restoreFrom(at('backup'), env, ...flags);

const restoreFrom = (backup: string, env: NodeJS.ProcessEnv, ...flags: string[]) =>
  copyBackup(backup, commandSettings({ TIDEMARK_DATA: at('data'), ...env }), {
    flags: new Set(flags),
    json: false,
  } as Partial<Call> as Call);

test.each<[string, () => NodeJS.ProcessEnv | void, string]>([
  ['that has lost a file', () => rmSync(at('backup', 'queue'), { recursive: true }), 'has lost queue/queue.sqlite'],
  ['whose log is empty', () => writeFileSync(at('backup', 'relay.sqlite'), ''), 'it is empty'],
  ['whose log is damaged', () => writeFileSync(at('backup', 'relay.sqlite'), 'x'.repeat(5000)), 'cannot be used'],
  ['whose note is damaged', () => writeFileSync(at('backup', 'backup.json'), '{'), 'backup.json is damaged'],
  ['that does not exist', () => rmSync(at('backup'), { recursive: true }), 'found no backup'],
  [
    'without its log',
    () => ['backup.json', 'relay.sqlite'].forEach((name) => rmSync(at('backup', name))),
    'has no relay.sqlite',
  ],
  ['of another store', () => ({ RELAY_STORE: 'postgres' }), 'says postgres'],
  ['that is the data folder', () => ({ TIDEMARK_DATA: at('backup') }), 'into the backup'],
  [
    'that a link makes the parent of the data folder',
    () => {
      symlinkSync(at('backup'), at('link'));
      return { TIDEMARK_DATA: at('link', 'new') };
    },
    'into the backup',
  ],
])('LIF-24: a backup %s is refused, and no store is put in place', async (_, slip, message) => {
  await expect(restore(slip() ?? {})).rejects.toThrow(message);
  const left = existsSync(at('data')) ? readdirSync(at('data'), { recursive: true, encoding: 'utf8' }) : [];
  expect(left.filter((name) => name.includes('.sqlite'))).toEqual([]);
});

test('LIF-24: the copy of a killed data folder comes back with its newest commits and its ids', async () => {
  const killed = new Sqlite(at('backup', 'relay.sqlite'));
  killed.exec('PRAGMA journal_mode = WAL; INSERT INTO rows VALUES (7)');
  mkdirSync(at('backup', 'dedupe'));
  writeFileSync(at('backup', 'dedupe', 'CURRENT'), 'ids');
  await restore({ RELAY_SQLITE_FILE: at('elsewhere', 'log.sqlite') });
  killed.close();
  const copy = new Sqlite(at('elsewhere', 'log.sqlite'));
  expect(copy.prepare('SELECT n FROM rows').pluck().all()).toEqual([7]);
  copy.close();
  expect(readdirSync(at('data', 'dedupe'))).toEqual(['CURRENT']);
});

test('LIF-24: the stores that --replace has moved aside come back with their queue', async () => {
  mkdirSync(at('data', 'queue'), { recursive: true });
  for (const name of ['relay.sqlite', 'queue/queue.sqlite'])
    new Sqlite(at('data', name)).exec('CREATE TABLE newer (n)').close();
  await restore({}, 'replace');
  const [aside] = globSync('replaced-*', { cwd: at('data') });
  await restoreFrom(at('data', aside!), { TIDEMARK_DATA: at('back') });
  const queue = new Sqlite(at('back', 'queue', 'queue.sqlite'), { fileMustExist: true });
  expect(queue.prepare('SELECT name FROM sqlite_schema').pluck().all()).toEqual(['newer']);
  queue.close();
});

describe('LIF-24: a used data folder', () => {
  const USED = ['dedupe/CURRENT', 'queue/queue.sqlite', 'relay.sqlite', 'relay.sqlite-wal', 'views.sqlite'];
  const oldFiles = () =>
    globSync('**/{CURRENT,*.sqlite*}', { cwd: at('data') })
      .filter((name) => readFileSync(at('data', name), 'utf8') === 'old')
      .map((name) => name.replace(/replaced-[^/]+/, 'replaced'))
      .sort();

  beforeEach(() => {
    for (const name of ['dedupe', 'queue']) mkdirSync(at('data', name), { recursive: true });
    for (const name of USED) writeFileSync(at('data', name), 'old');
  });

  test('is refused, and with --replace keeps its ids in place and its stores beside the new ones', async () => {
    await expect(restore()).rejects.toThrow('add --replace');
    await restore({}, 'replace');
    expect(oldFiles()).toEqual([
      'dedupe/CURRENT',
      'queue/replaced/queue.sqlite',
      'replaced/relay.sqlite',
      'replaced/relay.sqlite-wal',
      'replaced/views.sqlite',
    ]);
    expect(existsSync(at('data', 'relay.sqlite'))).toBe(true);
  });

  test('is not replaced by a damaged backup', async () => {
    writeFileSync(at('backup', 'relay.sqlite'), '');
    await expect(restore({}, 'replace')).rejects.toThrow('it is empty');
    expect(oldFiles()).toEqual(USED);
  });
});
