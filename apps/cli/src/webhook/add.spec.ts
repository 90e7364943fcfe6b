import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { printedBy } from '../testing/printed.ts';

const home = process.cwd();
let folder: string;
beforeEach(() => process.chdir((folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-webhook-')))));
afterEach(() => {
  process.chdir(home);
  delete process.env['RELAY_WEBHOOKS_FILE'];
  rmSync(folder, { recursive: true });
});

const add = (name: string, ...options: string[]) =>
  printedBy(['webhook', 'add', '0.orders', name, 'http://127.0.0.1:1/in', ...options]);

test('it writes the entry with all digits, a private secret, and the setting once', async () => {
  writeFileSync('webhooks.json', '{"webhooks":[]}', { mode: 0o600 });
  const first = await add('shop', '--payload', '', '--where', '{"id":9007199254740993}', '--from', '0');
  expect(first).toMatchObject({ code: 0, stdout: expect.stringContaining('restart it once') });
  expect((await add('crm', '--batch', '5')).code).toBe(0);
  expect(await add('shop')).toMatchObject({ code: 1, stderr: expect.stringContaining('exists, and was not changed') });
  const text = readFileSync('webhooks.json', 'utf8');
  const secret_file = 'webhook-secrets/shop@0.orders';
  expect(JSON.parse(text)).toMatchObject({ webhooks: [{ payload: '', from: 0, secret_file }, { batch: 5 }] });
  expect(text).toContain('9007199254740993');
  expect([secret_file, 'webhooks.json'].map((file) => statSync(file).mode & 0o777)).toEqual([0o600, 0o600]);
  expect(readFileSync('.env', 'utf8').trim()).toBe('RELAY_WEBHOOKS_FILE=./webhooks.json');
});

test.each([
  ['a/b', [], 'name: must be'],
  ['a', ['--where', '{'], '--where: invalid json'],
  ['a', ['--where', '{"t":1,"t":2}'], 'given twice'],
  ['a', ['--payload', '/body', '--batch', '2'], 'one event per request'],
  ['a', ['--from', 'now'], '--from: must be'],
])('%s %j is refused, and nothing is written', async (name, options, problem) => {
  expect(await add(name, ...options)).toMatchObject({ code: 2, stderr: expect.stringContaining(problem) });
  expect(readdirSync('.')).toEqual([]);
});

test('a file with a mistake is left alone', async () => {
  writeFileSync('webhooks.json', '[]');
  expect(await add('a')).toMatchObject({ code: 1, stderr: expect.stringContaining('webhooks.json: the document') });
  expect(readdirSync('.')).toEqual(['webhooks.json']);
});
