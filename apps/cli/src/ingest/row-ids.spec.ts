import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { proposeFromFile } from '../table/from-file.ts';
import { printedBy } from '../testing/printed.ts';
import { RowIds } from './row-ids.ts';

const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-row-ids-'));
afterAll(() => rmSync(folder, { recursive: true }));

const like = expect.stringMatching;
const TABLE = {
  name: 'events',
  id_field: 'whole-row',
  schema: { properties: { at: { type: 'string' }, n: { type: 'number' } } },
  totals: { usage: { by: [{ field: 'at', every: 'day' }], sum: ['n'] } },
};
let stored: Set<string>;
/** The bodies of the total's groups, by the day with which their id begins. */
let groups: Record<string, object>;
let foldStatus: number;
beforeEach(() => {
  stored = new Set();
  groups = {};
  foldStatus = 200;
});

/** Acts as ingest, and remembers the ids for the rest of the test. */
function store(record: string, idField: string): object {
  const id = (JSON.parse(record) as Record<string, string>)[idField]!;
  const op = createHash('md5').update(id).digest('hex');
  if (stored.has(id)) return { duplicate: true, op, content: 'same' };
  stored.add(id);
  return { ok: true, op };
}

async function respond(request: IncomingMessage, table: typeof TABLE): Promise<object> {
  if (request.method === 'GET') return { tables: [table] };
  const records = (await text(request)).trim().split('\n');
  const outcomeOf = (record: string) =>
    request.url?.includes('validate') ? { valid: true } : store(record, table.id_field);
  return { results: records.map((record, at) => ({ index: at + 1, ...outcomeOf(record) })) };
}

async function ingest(content: string, options = '', table = TABLE) {
  const server = createServer((request, response) => {
    response.setHeader('content-type', 'application/json');
    const [, day] = /documents\/usage\/([\d-]{10})/.exec(request.url!) ?? [];
    if (day !== undefined)
      return void response
        .writeHead(groups[day] ? foldStatus : 404)
        .end(JSON.stringify({ fields: { body: groups[day] } }));
    void respond(request, table).then((body) => response.end(JSON.stringify(body)));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const file = path.join(folder, /^[[{]/.test(content) ? 'export.json' : 'export.csv');
  writeFileSync(file, content);
  const args = ['ingest', file, '--ingest', url, '--fold', url, ...options.split(' ').filter(Boolean)];
  return printedBy(args).finally(() => server.close());
}

const TWICE = 'at,n\n2026-04-01,1.50\n2026-04-01,1.50\n';

test('the ids are those that earlier imports have stored', async () => {
  await ingest(TWICE);
  const digest = createHash('sha256').update('{"at":"2026-04-01","n":"1.50"}').digest('hex').slice(0, 32);
  expect([...stored]).toEqual([`${digest}-1`, `${digest}-2`]);
});

test.each([
  [TWICE, 'Costs\n\n"n";"at"\r\n"1.50";2026-04-01\r\n1.50;2026-04-01\r\n', ''],
  [TWICE, ',at,n\n7,2026-04-01,1.50\n8,2026-04-01,1.50\n', ''],
  ['at,n\n2026/4/1,1\n2026/4/1,1\n', 'at,n\n2026/4/1,1\n2026/4/1,1\n', '--dates ymd'],
  [
    '{"at":"2026-04-01","n":{"a":"é","b":1}}\n'.repeat(2),
    '[{"n":{"b":1,"a":"\\u00e9"},"at":"2026-04-01"}, {\n  "at": "2026-04-01", "n": {"a": "é", "b": 1}}]',
    '',
  ],
])('%j and %j have the same two ids', async (first, second, options) => {
  await ingest(first, '--allow-undated');
  expect(await ingest(second, options)).toMatchObject({ code: 0, stdout: like(/duplicates +2/) });
  expect(stored.size).toBe(2);
});

test('rows above --from-line count as occurrences', async () => {
  await ingest(TWICE, '--from-line 3');
  expect([...stored]).toEqual([like(/-2$/)]);
});

test('each file counts its own occurrences, and the command says so', async () => {
  const printed = await ingest(TWICE, path.join(folder, 'export.csv'));
  expect(printed).toMatchObject({ code: 0, stderr: like(/^note: .*join the parts.*\n$/) });
  expect(stored.size).toBe(2);
});

test('occurrences stay exact while their table grows', () => {
  const ids = new RowIds();
  for (const occurrence of ['1', '2', '3']) {
    const entries = Array.from({ length: 4000 }, (_, n) => ids.add({ line: 1, text: `{"n":${n}}` }));
    expect(new Set(entries.map((entry) => 'text' in entry && entry.rowId?.slice(33)))).toEqual(new Set([occurrence]));
  }
});

test('--id whole-row fills another id field, unless the record has a field of that name', async () => {
  await ingest('{}\n{"whole-row":"a"}', '--id whole-row --allow-undated', { ...TABLE, id_field: 'id' });
  expect([...stored]).toEqual([like(/^\w{32}-1$/), 'a']);
});

test.each([
  ['at,n\n2026-04-01,1\n2026-04-03,3\n2026-04-04,4\n', /^$/],
  ['at,n\n2026-04-01,1\n2026-04-02,9\n2026-04-03,3\n', /^\S+:3: warning: this new row is dated among .*table void\n$/],
  ['at,n\n2026-04-01,9\n2026-04-03,9\n2026-04-01,1\n2026-04-03,3\n', /:2: warning: 2 new rows/],
  ['at,n,tag\n2026-04-01,1,\n', /:1: warning: .* differ in tag, /],
  ['at\n2026-04-01\n', /:1: warning: .* differ in n, /],
  ['{"at":"2026-04-01","tag":1}', /:1: warning: .* differ in tag, /],
])('after an earlier export, %j is reported as %s', async (content, stderr) => {
  await ingest('at,n\n2026-04-01,1\n2026-04-02,2\n2026-04-03,3\n');
  expect(await ingest(content)).toMatchObject({ code: 0, stderr: like(stderr) });
});

describe('after an export of two days, whose total can be read', () => {
  const RESAVED = 'at,n\n2026-04-01,0.8\n2026-04-02,1.500\n2026-04-03,7\n';
  beforeEach(async () => {
    await ingest('at,n\n2026-04-01,0.80\n2026-04-02,1.50\n');
    groups = { '2026-04-01': { count: 1, sum: { n: 0.8 } }, '2026-04-02': { count: 1, sum: { n: 1.5 } } };
  });

  test.each([
    ['a copy with other digits', RESAVED, /^\S+:2: warning: no row is a duplicate, .* in 2 of 2 compared groups.*\n$/],
    ['a finished last day', 'at,n\n2026-04-01,0.80\n2026-04-02,4.00\n', /^\S+:3: warning: .* does not repeat.*\n$/],
    ['a longer export', 'at,n\n2026-04-01,0.80\n2026-04-02,1.50\n2026-04-03,4.00\n', /^$/],
    ['the next export, which begins within a day', 'at,n\n2026-04-02,0.25\n2026-04-03,1.50\n', /^$/],
    ['the export of another source', 'at,n\n2026-04-01,0.8\n2026-04-02,3\n', /^$/],
  ])('%s', async (_, content, stderr) => {
    expect(await ingest(content)).toMatchObject({ code: 0, stderr: like(stderr) });
  });

  test.each([403, 503])('a %i of the fold-worker does not disturb the import', async (status) => {
    foldStatus = status;
    expect(await ingest(RESAVED)).toMatchObject({ code: 0, stdout: like(/accepted +3/), stderr: '' });
  });
});

test('a table of whole rows refuses other ids, with which its rows would count twice', async () => {
  expect(await ingest(TWICE, '--id at,n')).toMatchObject({ code: 2, stderr: like(/from whole rows.*leave it out/) });
  expect(stored.size).toBe(0);
});

test('--dates completes an import without a warning', async () => {
  const content = 'at,n\n2026-04-01 10:15:00,1\n2026-04-02 9:15:00,2\n2026-04-02 10:15:00,3\n';
  expect(await ingest(content)).toMatchObject({ code: 1, stdout: like(/accepted +2/) });
  expect(await ingest(content, '--dates ymd')).toMatchObject({ code: 0, stdout: like(/accepted +1/), stderr: '' });
});

test('each refusal of a file without ids names the choice, which needs no new member in the table', async () => {
  const table = { ...TABLE, id_field: 'id' };
  expect((await ingest('{"n":1}', '', table)).stderr).toContain('--id whole-row');
  expect((await ingest(TWICE, '', table)).stderr).toContain('--id whole-row');
  const propose = (id: string[]) =>
    proposeFromFile(path.join(folder, 'export.csv'), { table: 'costs', id, allowMissingIds: false });
  await expect(propose([])).rejects.toThrow('--id whole-row');
  const { members, notes } = await propose(['whole-row']);
  expect(members).toEqual({ id_field: 'whole-row', require_id: true, schema: expect.anything() });
  expect(notes[0]).toContain('join the parts');
});
