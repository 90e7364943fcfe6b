import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Readable } from 'node:stream';
import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { suggestType } from '../reading/table.ts';
import { printedBy } from '../testing/printed.ts';

const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-survey-'));
afterAll(() => rmSync(folder, { recursive: true }));
afterEach(() => jest.restoreAllMocks());

const like = expect.stringMatching;
const ORDERED = { ordered: true };
const typed = (schema: object): object => ({ ...ORDERED, schema: { properties: { n: schema } } });

/** Imports a file for each content. `head` is the number of rows that the table has. */
async function ingest(contents: string | string[], options = '', fields: object = ORDERED, head = 0) {
  const stored: string[] = [];
  const respond = (url: string, body: string): object => {
    if (url.startsWith('/v1/tables')) return { tables: [{ name: 'events', id_field: 'id', ...fields }] };
    if (!url.startsWith('/v1/ingest')) return { pending: 0, head, floor: 0, erased_through: 0 };
    const records = body.trim().split('\n');
    const isDryRun = url.includes('validate');
    if (!isDryRun) stored.push(...records);
    return { results: records.map((_, at) => ({ index: at + 1, ...(isDryRun ? { valid: true } : { ok: true }) })) };
  };
  const address = { host: '127.0.0.1', port: 0 };
  const server = await listenPlainly(
    address,
    async ({ url = '' }, body) => json(JSON.stringify(respond(url, String(body)))),
    Infinity,
  );
  const files = [contents].flat().map((content, at) => {
    const file = path.join(folder, `${at}.${content.startsWith('{') ? 'json' : 'csv'}`);
    writeFileSync(file, content);
    return file;
  });
  const services = ['--ingest', '--relay', '--fold'].flatMap((option) => [option, server.url]);
  const args = ['ingest', ...files, ...services, ...options.split(' ').filter(Boolean)];
  return { ...(await printedBy(args).finally(() => server.close())), stored };
}

const BROKEN = '{"id":"a"}\n{"id":\n{"id":"c"}\n';
const NEWEST_FIRST = 'id,at\nb,2026-03-02\na,2026-03-01\n';
const AMOUNTS = 'id,n\n1,30\n2,5\n';

test.each([
  ['invalid', 'id,type\na,placed\nb\nc,shipped\n', 1],
  ['invalid', BROKEN, 1],
  ['order', NEWEST_FIRST, 0],
  ['text', AMOUNTS, 0],
])(
  'an ordered table takes nothing of a file with the finding %s, unless it is accepted',
  async (name, content, code) => {
    const stderr = like(`always give --accept ${name}\\b`);
    for (const options of ['', '--dry-run'])
      expect(await ingest(content, options)).toMatchObject({ code: 1, stderr, stored: [] });
    expect(await ingest(content, '--strict')).toMatchObject({ code: 1, stored: [] });
    expect(await ingest(content, `--accept ${name}`)).toMatchObject({ code, stored: { length: 2 } });
    expect(await ingest(content, '', { ordered: false })).toMatchObject({ code, stored: { length: 2 } });
  },
);

test('a table that states no order refuses only numbers as text', async () => {
  const unordered = { ordered: false, unordered: true };
  expect(await ingest(AMOUNTS, '', unordered)).toMatchObject({ code: 1, stored: [] });
  const printed = await ingest(`${NEWEST_FIRST}c\n`, '', unordered);
  expect(printed).toMatchObject({ code: 1, stderr: like(/^[^\n]*1 of 2 cells\n$/), stored: { length: 2 } });
});

test('a pipe is not checked, and another warning is printed once and fails nothing', async () => {
  const stdin = Readable.from([Buffer.from(BROKEN)]);
  jest.spyOn(process, 'stdin', 'get').mockReturnValue(stdin as typeof process.stdin);
  expect(await ingest('{"id":"z"}\n', '-')).toMatchObject({ code: 1, stored: { length: 3 } });
  expect(await ingest(',id\n1,a\n')).toMatchObject({ code: 0, stderr: like(/^[^\n]*row numbers\n$/) });
});

test.each([
  ['each', [NEWEST_FIRST, 'id,at\nd,2026-03-04\nc,2026-03-03\n'], /backwards in .*0.csv/],
  ['together', ['id,at\nb,2026-03-02\n', 'id,at\na,2026-03-01\n'], /backwards in these files/],
])('pages that run backwards %s are refused', async (_, pages, stderr) => {
  expect(await ingest(pages)).toMatchObject({ code: 1, stderr: like(stderr), stored: [] });
});

test.each([
  ['a decimal comma', '5|1250,50', typed(suggestType('number')), /0.csv:3: .*"1250,50".*give --decimal comma/],
  ['a word among numbers', '5|#DIV/0!', typed(suggestType('number')), /"#DIV\/0!" .* is not a number/],
  ['a word in an untyped column', '5|7|about 12', ORDERED, /--numbers n/],
  ['more missing values than numbers', 'NA|30|NULL|5|NA', ORDERED, /--numbers n/],
  ['a word that made the column text', '5|7|#DIV/0!', typed(suggestType('string')), /--numbers n/],
  ['amounts with a currency', '$12|1,250.50', typed(suggestType(['string', 'null'])), /--numbers n/],
  ['a schema without the column', '5|7', { ...ORDERED, schema: { properties: { id: {} } } }, /--numbers n/],
  ['codes with a leading zero', '01067|10115|10117', ORDERED, null],
  ['codes that the schema calls text', '10115|10117', typed({ type: 'string' }), null],
  ['codes that were proposed as text', '10115|10117', typed(suggestType('string')), null],
  ['names with a number among them', 'tea|cup|7', ORDERED, null],
  ['numbers', '5|NA|7.5', typed(suggestType('number')), null],
])('a column with %s', async (_, cells, table, refusal) => {
  const rows = cells.split('|').map((cell, at) => `${at};${cell}\n`);
  const expected = refusal ? { code: 1, stderr: like(refusal), stored: [] } : { code: 0, stderr: '' };
  expect(await ingest(`id;n\n${rows.join('')}`, '', table)).toMatchObject(expected);
});

test('a text in JSON is refused only where the schema expects a number', async () => {
  const content = '{"id":"a","n":"30"}\n';
  const unordered = { ...typed(suggestType('number')), ordered: false, unordered: true };
  expect(await ingest(content, '', unordered)).toMatchObject({
    code: 1,
    stderr: like(/"30" .* in quotes/),
    stored: [],
  });
  expect(await ingest(content, '--accept text', unordered)).toMatchObject({ code: 0 });
  expect(await ingest(content)).toMatchObject({ code: 0 });
  const empty = await ingest('{"id":"a","n":""}\n', '', unordered);
  expect(empty).toMatchObject({ code: 1, stderr: like(/"" .* is not a number/), stored: [] });
});

test('--numbers chooses the amounts, and a table with rows is first advised to keep its text', async () => {
  const content = 'id,zip,n\na,10115,30\n';
  expect((await ingest(content)).stderr).toMatch(/--numbers zip,n; .*--accept text/);
  expect((await ingest(content, '', ORDERED, 5)).stderr).toMatch(/--accept text; .*--numbers zip,n/);
  expect(await ingest(content, '--numbers n')).toMatchObject({ code: 0, stored: ['{"id":"a","zip":"10115","n":30}'] });
});
