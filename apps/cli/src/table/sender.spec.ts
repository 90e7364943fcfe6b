import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { writeTable } from '../kit/table-files.ts';
import { ensureSecret, newSender, refuseNameOfRejects, senderMembers } from './sender.ts';

let root: string;
beforeEach(() => void (root = mkdtempSync(path.join(os.tmpdir(), 'tidemark-sender-'))));
afterEach(() => rmSync(root, { recursive: true }));

const placeOf = (table: string) => ({ folder: path.join(root, 'tables'), tenant: 'acme', table });

test('a signed table gets a secret that only its owner reads and git ignores, under a name that is valid', () => {
  const sender = newSender(placeOf('a b'), 'github');
  expect(sender.address).toMatch(/\/v1\/in\/acme\/a%20b$/);
  writeTable(placeOf('a b'), senderMembers(sender, []));
  expect(ensureSecret(sender)).toHaveLength(1);
  expect(readdirSync(path.join(root, 'secrets'))).toEqual(['.gitignore', 'acme.a.20b']);
  expect(statSync(sender.secretFile!).mode & 0o777).toBe(0o600);
});

test('in a folder that was there, git ignores the new secret too, and an empty file gets the mode of a secret', () => {
  const secrets = path.join(root, 'secrets');
  mkdirSync(secrets);
  writeFileSync(path.join(secrets, '.gitignore'), 'other');
  writeFileSync(path.join(secrets, 'acme.t'), '', { mode: 0o644 });
  ensureSecret(newSender(placeOf('t'), 'stripe'));
  expect(readFileSync(path.join(secrets, '.gitignore'), 'utf8')).toBe('other\n/acme.t\n');
  expect(statSync(path.join(secrets, 'acme.t')).mode & 0o777).toBe(0o600);
  expect(readFileSync(path.join(secrets, 'acme.t'), 'utf8')).toMatch(/^whsec_REPLACE_\w+_[\w+/]{32}\n$/);
});

test('a secret that is there already stays', () => {
  mkdirSync(path.join(root, 'secrets'));
  writeFileSync(path.join(root, 'secrets/acme.t'), 'mine');
  expect(ensureSecret(newSender(placeOf('t'), 'stripe'))).toEqual([]);
  expect(readFileSync(path.join(root, 'secrets/acme.t'), 'utf8')).toBe('mine');
});

test('a file with only a comment does not count as a secret', () => {
  mkdirSync(path.join(root, 'secrets'));
  writeFileSync(path.join(root, 'secrets/acme.t'), '# live');
  expect(() => ensureSecret(newSender(placeOf('t'), 'stripe'))).toThrow('acme.t exists and has only comments');
});

test('an unknown format, and a name that rejects need, are refused', () => {
  expect(() => newSender(placeOf('t'), 'rudderstack')).toThrow('RudderStack is segment');
  writeTable(placeOf('a_rejected'), {});
  writeTable(placeOf('b'), { sender: { format: 'json' } });
  writeTable(placeOf('c'), {});
  expect(() => refuseNameOfRejects(placeOf('a'), true)).toThrow('its rejects need the name');
  expect(() => refuseNameOfRejects(placeOf('b_rejected'), false)).toThrow('keeps the rejects of b');
  for (const table of ['a', 'c_rejected']) refuseNameOfRejects(placeOf(table), false);
});

test.each([
  ['linear', { tolerance_hours: 8 }],
  ['shopify', { keep_headers: true }],
  ['stripe', {}],
])('a new table of %s asks for %j', (format, options) => {
  const members = senderMembers(newSender(placeOf('t'), format), []);
  writeTable(placeOf('t'), members);
  expect(members.sender).toEqual({ format, secret: 'acme.t', ...options });
});
