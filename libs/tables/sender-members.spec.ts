import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { inspect } from 'node:util';
import { writtenIdField } from './sender-rules.ts';
import { secretsFolderOf, settingsFolder } from './settings-folder.ts';
import { parseTenant } from './tenant-settings.ts';

const RULES = { retentionMsMin: 0, compileSchema: () => ({ kind: 'compiled' as const, schema: true }) };

let root: string;
beforeEach(() => void (root = mkdtempSync(path.join(os.tmpdir(), 'tidemark-senders-'))));
afterEach(() => rmSync(root, { recursive: true }));

function write(file: string, text: string): void {
  mkdirSync(path.dirname(path.join(root, file)), { recursive: true });
  writeFileSync(path.join(root, file), text);
}

/** The table `t`, or the problems of its tenant. */
async function read(table: object, readsSecrets = true) {
  write('tables/0/tables/t.json', JSON.stringify(table));
  const folder = path.join(root, 'tables');
  const tenants = await settingsFolder(folder, readsSecrets ? secretsFolderOf(folder, undefined) : null).read();
  const parsed = parseTenant('0', tenants.get('0')!, RULES);
  return parsed.kind === 'good' ? { table: parsed.settings.tables.get('t')! } : { problems: parsed.problems };
}

test.each([
  [{ sender: { format: 'cloudevents' } }, ['source', 'id']],
  [{ sender: { format: 'segment' } }, 'messageId'],
  [{ sender: { format: 'json' } }, 'event_id'],
  [{ sender: { format: 'github', secret: 's' } }, 'id'],
  [{ sender: { format: 'segment' }, id_field: '/a/b' }, '/a/b'],
  [{ id_field: ['a', '/b/c'] }, ['a', '/b/c']],
])('the id of %j is %j', async (file, id) => {
  expect(writtenIdField((await read(file, false)).table!.idField)).toEqual(id);
});

test.each([
  [{ id_field: ['a'] }, 'id_field: must be one field, or a list of 2 to 4'],
  [{ id_field: ['a', 'b', 'c', 'd', 'e'] }, 'id_field: must be one field, or a list of 2 to 4'],
  [{ id_field: ['a', '/a'] }, 'id_field: a field is given twice'],
  [{ id_field: ['a', '$.b'] }, 'id_field[1]: is neither the name of a field'],
  [
    { sender: { format: 'linear', secret: 's', tolerance_hours: 25 } },
    'sender.tolerance_hours: must be a whole number',
  ],
  [{ sender: { format: 'stripe', secret: 's', tolerance_hours: 8 } }, 'sender: only the format linear has'],
  [{ sender: { format: 'github', secret: 's', keep_headers: true } }, 'sender: only the format shopify has'],
  [{ sender: { format: 'paypal' } }, 'sender.format: must be one of json, cloudevents'],
  [{ sender: { format: 'stripe' } }, 'sender: the format stripe needs "secret"'],
  [{ sender: { format: 'segment', secret: 's' } }, 'sender: the format segment takes a token'],
  [{ sender: { format: 'stripe', secret: '../s' } }, 'sender.secret: must be the name of a file'],
  [{ sender: { format: 'json' }, id_field: '/a/b' }, 'id_field: must be a top-level field'],
  [
    { sender: { format: 'stripe', secret: 's' } },
    'sender.secret: the file s in INGEST_SECRETS_DIR cannot be read (ENOENT)',
  ],
])('%j is refused', async (file, problem) => {
  expect((await read(file)).problems).toEqual([expect.stringContaining(`tables/t.json: ${problem}`)]);
});

test('the name of the table of rejects is taken only beside a table with a sender', async () => {
  write('tables/0/tables/t_rejected.json', '{}');
  expect((await read({})).problems).toBeUndefined();
  expect((await read({ sender: { format: 'json' } })).problems).toEqual([
    'tables/t_rejected.json: this table keeps the rejects of t; rename the file',
  ]);
});

test.each([
  ['stripe', ['whsec_b25l', 'dHdv']],
  ['github', ['whsec_b25l', 'dHdv']],
  ['standard-webhooks', ['one', 'two']],
])('SND-5: each line but a comment is a key of %s, which does not print', async (format, keys) => {
  write('secrets/s', '\ufeff# live\r\nwhsec_b25l\r\n\n  # test\n dHdv\n#\n');
  const { table } = await read({ sender: { format, secret: 's' } });
  expect(table!.sender!.keys.map((key) => key.export().toString())).toEqual(keys);
  expect(inspect(table, { depth: null }) + JSON.stringify(table!.sender)).not.toMatch(/b25l|dHdv/);
});

test.each([
  [' \n', 'is empty'],
  ['whsec_b25l\nwhsec_not base64', 'is not whsec_ and base64 in line 2'],
  ['# live\n', 'has only comments'],
  ['whsec_', 'is not whsec_ and base64 in line 1'],
])('SND-5: the secret %j is a problem that does not quote it', async (text, problem) => {
  write('secrets/s', text);
  expect((await read({ sender: { format: 'standard-webhooks', secret: 's' } })).problems).toEqual([
    `tables/t.json: sender.secret: the file s in INGEST_SECRETS_DIR ${problem}; write the signing secret of the sender into it`,
  ]);
});
