import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { Readable } from 'node:stream';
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
beforeEach(() => void (stored = new Set()));
afterEach(() => jest.restoreAllMocks());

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

/** A list is the chunks of a pipe. */
async function ingest(content: string | string[], options = '', table = TABLE) {
  const server = createServer((request, response) => {
    response.setHeader('content-type', 'application/json');
    if (/^\/v1\/(intake|streams)/.test(request.url ?? '')) return void response.writeHead(403).end('needs observe');
    void respond(request, table).then((body) => response.end(JSON.stringify(body)));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const file = typeof content === 'string' ? saveExport(content) : pipeIn(content);
  const args = ['ingest', file, '--ingest', url, '--relay', url, '--fold', url, ...options.split(' ').filter(Boolean)];
  return printedBy(args).finally(() => server.close());
}

function saveExport(content: string): string {
  const file = path.join(folder, /^[[{]/.test(content) ? 'export.json' : 'export.csv');
  writeFileSync(file, content);
  return file;
}

function pipeIn(chunks: string[]): string {
  const stdin = Readable.from(chunks.map((chunk) => Buffer.from(chunk)));
  jest.spyOn(process, 'stdin', 'get').mockReturnValue(stdin as typeof process.stdin);
  return '-';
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
  expect(await ingest(second, `${options} --accept overlap`)).toMatchObject({ code: 0, stdout: like(/duplicates +2/) });
  expect(stored.size).toBe(2);
});

test('rows above --from-line count as occurrences', async () => {
  await ingest(TWICE, '--from-line 3');
  expect([...stored]).toEqual([like(/-2$/)]);
});

test.each([
  ['part.csv', 'at,n\n2026-04-02,1\n2026-04-01,1.50\n', TWICE],
  ['part.json', '{"at":"2026-04-02"}\n\n{"at":"2026-04-01"}\n', '{"at":"2026-04-01"}\n'.repeat(2)],
])('an equal row in %s keeps all files out, unless the job accepts that', async (name, content, first) => {
  const part = path.join(folder, name);
  writeFileSync(part, content);
  const refused = { code: 1, stderr: like(/part.\w+:3: .*export.\w+ has an equal row.*join.*--accept overlap,shared/) };
  for (const options of ['', '--dry-run', '--strict'])
    expect(await ingest(first, `${part} --accept overlap ${options}`)).toMatchObject(refused);
  expect(stored.size).toBe(0);
  expect(await ingest(first, `${part} --accept overlap,shared`)).toMatchObject({ code: 0, stderr: '' });
  expect(stored.size).toBe(3);
});

test('a pipe stops at a row that a file has too, and files without a common row get no note', async () => {
  const part = path.join(folder, 'part.csv');
  writeFileSync(part, 'at,n\n2026-04-02,1\n');
  const piped = await ingest(['at,n\n2026-04-02,1\n'], `${part} --format csv --accept overlap`);
  expect(piped).toMatchObject({ code: 1, stderr: like(/^stdin:2: .*part.csv has an equal row.*\nnothing was stored/) });
  expect(await ingest(TWICE, `${part} --accept overlap --strict`)).toMatchObject({ code: 0, stderr: '' });
  expect(stored.size).toBe(3);
});

test.each([
  'Account,4711\nCurrency,EUR\n\nref,at,org,n\nA,2026-04-01,acme,1\n',
  'Account,4711,,\nCurrency,EUR,,\n,,,\nref,at,org,n\nA,2026-04-01,acme,1\n',
  'Account;4711\nCurrency;EUR\nref;at;org;n\nA;2026-04-01;acme;1\n',
  'Account,4711\nat,April\nref,at,n\nA,2026-04-01,1\n',
])('the labels of %j are titles, because the header names what the table reads', async (content) => {
  expect(await ingest(content, '--accept overlap --strict')).toMatchObject({ code: 0, stderr: '' });
  expect(stored.size).toBe(1);
});

test.each([
  'B,2026-03-31,acme\n\nref,at,org,n\nA,2026-04-01,acme,1\n',
  '2026-03-31,5\n\nref,at,org,n\nA,2026-04-01,acme,1\n',
  'Account,4711\n\nref,day,org,eur\nA,2026-04-01,acme,1\n',
])('the rows above the header of %j may be records', async (content) => {
  expect(await ingest(content)).toMatchObject({ code: 1, stderr: like(/give --accept labels/) });
  expect(stored.size).toBe(0);
});

test('a job that may not count the rows of a table without totals passes with a note', async () => {
  const stderr = like(/^\S+: note: not checked for restated rows[^\n]*\n$/);
  expect(await ingest(TWICE, '', { ...TABLE, totals: {} } as typeof TABLE)).toMatchObject({ code: 0, stderr });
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
  [
    '',
    1,
    /cannot notice this one.*\nall rows are stored, but were not checked .*403: needs observe.*\n.*always give --accept overlap\n$/,
  ],
  ['--accept overlap', 0, /^$/],
  ['--from-line 2', 1, /^all rows are stored, but were not checked /m],
])('an import with %j whose token cannot look for restated rows stores its rows', async (options, code, why) => {
  expect(await ingest(TWICE, options)).toMatchObject({ code, stderr: like(why) });
  expect(stored.size).toBe(2);
});

test('an import fails if no total has the times by which it could look for restated rows', async () => {
  const table = { ...TABLE, totals: { usage: { by: [{ every: 'day' }], sum: ['n'] } } } as typeof TABLE;
  expect(await ingest(TWICE, '', table)).toMatchObject({ code: 1, stderr: like(/were not checked for restated/) });
  expect(await ingest(TWICE, '--accept overlap', table)).toMatchObject({ code: 0, stderr: '' });
});

describe('a file with a sign of damage', () => {
  const rows = [1, 2, 3, 4, 5].map((day) => `2026-04-0${day},${day},a\n`).join('');

  test.each([
    ['sums', `at,n,note\n${rows}2026-04-30,15,a\n`, 6],
    ['width', `at,n,note\n${rows}2026-04-06,1,250,\n`, 6],
    ['joined', 'at,note,n\n2026-04-01,"24 inch,3\n2026-04-02,ok,50\n2026-04-03,wide 27",4\n', 1],
  ])('is refused for %s, also by a dry run, unless the job accepts that', async (finding, content, count) => {
    const refused = { code: 1, stderr: like(`give --accept overlap,${finding}\n`) };
    for (const options of ['', '--dry-run', '--strict'])
      expect(await ingest(content, `--accept overlap ${options}`)).toMatchObject(refused);
    expect(stored.size).toBe(0);
    expect(await ingest(content, `--accept overlap,${finding} --strict`)).toMatchObject({ code: 0, stderr: '' });
    expect(stored.size).toBe(count);
  });

  test.each([
    ['a last row of sums', [], 'overlap', 1, /^stdin:7: this last row.*\nonly the records before stdin:7 were/, 5],
    ['an accepted row of sums', [], 'overlap,sums', 0, /^$/, 6],
    ['a sum that is followed by a row', ['2026-04-30,1,a\n'], 'overlap', 0, /^$/, 7],
  ])('in a pipe keeps out only the sums: %s', async (_, more, accepted, code, why, count) => {
    const chunks = [`at,n,note\n${rows}`, '2026-04-30,15,a\n', ...more];
    expect(await ingest(chunks, `--format csv --accept ${accepted}`)).toMatchObject({ code, stderr: like(why) });
    expect(stored.size).toBe(count);
  });

  test('is not let in by a misspelt name', async () => {
    expect(await ingest(TWICE, '--accept sum')).toMatchObject({ code: 2, stderr: like(/the findings are .*sums/) });
  });
});

test('a dry run fails for a row without a time, as its import would', async () => {
  expect(await ingest(`${TWICE},2\n`, '--dry-run')).toMatchObject({
    code: 1,
    stderr: like(/would refuse this record/),
  });
});

test('--strict lets a job accept a warning by its name', async () => {
  const numbered = ',at,n\n7,2026-04-01,1.50\n';
  expect(await ingest(numbered, '--strict')).toMatchObject({ code: 1, stderr: like(/give --accept index if/) });
  expect(await ingest(numbered, '--strict --accept index,overlap')).toMatchObject({ code: 0, stderr: '' });
});

test('a table of whole rows refuses other ids, with which its rows would count twice', async () => {
  expect(await ingest(TWICE, '--id at,n')).toMatchObject({ code: 2, stderr: like(/from whole rows.*leave it out/) });
  expect(stored.size).toBe(0);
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
