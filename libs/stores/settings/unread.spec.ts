import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { unreadStoreSettings } from './unread.ts';

let folder: string;
beforeEach(() => void (folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-unread-'))));
afterEach(() => rmSync(folder, { recursive: true }));

const CONTAINER = { DATABASE_URL: 'postgres://db/app', TIDEMARK_AUTH: 'none' };
const refused = (env: Record<string, string>, store: 'log' | 'queue') =>
  unreadStoreSettings({ TIDEMARK_DATA: folder, ...env }, store).map((problem) => problem.split(':')[0]);

test.each<[Record<string, string>, string[], string[]]>([
  [CONTAINER, ['DATABASE_URL'], ['DATABASE_URL']],
  [{ DATABASE_URL_FILE: 'url', TIDEMARK_AUTH: 'tokens' }, ['DATABASE_URL_FILE'], ['DATABASE_URL_FILE']],
  [{ ...CONTAINER, TIDEMARK_STORE: '' }, ['DATABASE_URL'], ['DATABASE_URL']],
  [{ ...CONTAINER, TIDEMARK_STORE: 'embedded' }, [], []],
  [{ ...CONTAINER, TIDEMARK_STORE: 'postgres' }, [], []],
  [{ ...CONTAINER, RELAY_STORE: 'dynamodb' }, [], []],
  [{ DATABASE_URL: 'postgres://db/app' }, [], []],
  [{ NXF_RELAY_DB: 'ops.sqlite' }, ['NXF_RELAY_DB'], []],
  [{ NXF_RELAY_BACKEND: 'postgres' }, ['NXF_RELAY_BACKEND'], []],
  [{ NXF_RELAY_DB: 'ops.sqlite', RELAY_SQLITE_FILE: 'ops.sqlite' }, [], []],
  [{ NXF_RELAY_ADDR: '127.0.0.1:1' }, [], []],
])('OPS-2: with %j, a new log refuses %j, and a new queue %j', (env, ofLog, ofQueue) => {
  expect([refused(env, 'log'), refused(env, 'queue')]).toEqual([ofLog, ofQueue]);
});

test('OPS-2: a service whose file has survived starts beside such settings', () => {
  const env = { ...CONTAINER, NXF_RELAY_DB: 'ops.sqlite' };
  mkdirSync(path.join(folder, 'queue'));
  writeFileSync(path.join(folder, 'queue/queue.sqlite'), '');
  expect([refused(env, 'log'), refused(env, 'queue')]).toEqual([['DATABASE_URL', 'NXF_RELAY_DB'], []]);
  writeFileSync(path.join(folder, 'relay.sqlite'), '');
  expect(refused(env, 'log')).toEqual([]);
});
