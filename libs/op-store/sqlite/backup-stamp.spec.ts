import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import Database from 'better-sqlite3';
import { removeStamps, stampProblem, writeStamp } from './backup-stamp.ts';

let folder: string;
beforeEach(() => void (folder = mkdtempSync(path.join(tmpdir(), 'tidemark-stamp-'))));
afterEach(() => rmSync(folder, { recursive: true }));

const STAMPS = {
  monday: { backup: 'monday', queued: 3 },
  'monday, seen': { backup: 'monday', queued: 3 },
  'idle tuesday': { backup: 'tuesday', queued: 0 },
};
type State = keyof typeof STAMPS | 'used' | 'missing';

function fileIn(state: State, name: string): string {
  const file = path.join(folder, name);
  if (state === 'missing') return file;
  new Database(file).exec('CREATE TABLE content (a)').close();
  if (state !== 'used') writeStamp(file, STAMPS[state]);
  if (state === 'monday, seen') new Database(file).exec('UPDATE backup_stamp SET seen = 1').close();
  return file;
}

test.each<[log: State, queue: State, problem: string | null]>([
  ['missing', 'missing', null],
  ['used', 'used', null],
  ['monday', 'monday', null],
  ['monday, seen', 'monday', null],
  ['monday, seen', 'used', null],
  ['idle tuesday', 'used', null],
  ['idle tuesday', 'monday', null],
  ['monday', 'used', 'the 3 events that were queued'],
  ['monday', 'missing', 'the 3 events that were queued'],
  ['monday', 'idle tuesday', 'the 3 events that were queued'],
  ['used', 'idle tuesday', 'treated as duplicates'],
  ['missing', 'monday', 'treated as duplicates'],
])('LIF-27: a log (%s) beside a queue (%s) has the problem %s, until the stamps are removed', (log, queue, problem) => {
  const files = { log: fileIn(log, 'log'), queue: fileIn(queue, 'queue') };
  expect(stampProblem(files)).toEqual(problem && expect.stringContaining(problem));
  removeStamps(files);
  expect(stampProblem(files)).toBeNull();
});

test('LIF-27: one file of a backup is not enough either when that backup has been restored before', () => {
  const files = { log: fileIn('monday', 'log'), queue: fileIn('monday', 'queue') };
  removeStamps(files);
  expect(stampProblem({ ...files, log: fileIn('monday', 'log again') })).not.toBeNull();
  expect(stampProblem({ ...files, queue: fileIn('monday', 'queue again') })).not.toBeNull();
});
