import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { rawJSON } from '../kit/terminal.ts';
import { printedBy } from '../testing/printed.ts';

const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-ingest-'));
const CALLS = [
  '{"event_id":1,"at":"2017-06-15","day":"2017-06-15","org":"a","n":1,"price":1,"account":9007199254740993}',
  '{"event_id":2,"at":"16/06/2017","day":"2017-06-16","org":"a","n":1,"price":"free"}',
  '{"event_id":2,"at":"16/06/2017","day":"2017-06-16","org":"a","n":1,"price":"free"}',
  '{"event_id":3,"at":"17/06/2017","day":"2017-06-17","org":"a","n":"1","price":1}',
];
const FILES = {
  'no-id.json': '{"n":1}',
  'a.csv': 'event_id,n\na,1\n',
  'a.json': '{"event_id":"a"}',
  'retry.json': '{"event_id":"a","meta":{"try":1}}\n{"event_id":"a","meta":{"try":2}}',
  'modes.json': '{"event_id":"a","datacontenttype":"application/json"}\n{"event_id":"a"}',
  'deliveries.json': '{"event_id":"a","id":"1"}\n{"event_id":"a","id":"2"}',
  'keys.json': '{"event_id":"a","org":"007"}\n{"event_id":"a","org":"7"}',
  'price.json': '{"event_id":"a","price":"N/A"}',
  'calls.json': CALLS.join('\n'),
};
for (const [name, text] of Object.entries(FILES)) writeFileSync(path.join(folder, name), text);
afterAll(() => rmSync(folder, { recursive: true }));
afterEach(() => jest.restoreAllMocks());

const OP = 'a'.repeat(32);
const MARK = { folded_through: 1, revisions: {}, build: null };

/** By the last part of the path. A list is answered in turn, and its last answer stays; a number is a status. */
type Routes = Record<string, object | number | object[]>;

const USUAL: Routes = {
  tables: { tables: [{ name: 'events', id_field: 'event_id' }] },
  ingest: { results: [{ index: 1, ok: true, op: OP }] },
  watermark: MARK,
  parked: { parked: [], next: null },
  all: { documents: [] },
};

async function ingest(line: string, routes: Routes = {}) {
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async (request) => {
    const route = { ...USUAL, ...routes }[path.basename(new URL(request.url!, 'http://127.0.0.1').pathname)];
    if (typeof route === 'number') return { status: route, body: '{}' };
    return json(JSON.stringify(Array.isArray(route) ? (route.length > 1 ? route.shift() : route[0]) : route));
  });
  const args = line.split(' ').map((arg) => (arg in FILES ? path.join(folder, arg) : arg));
  const urls = ['ingest', 'relay', 'fold'].flatMap((service) => [`--${service}`, server.url]);
  return printedBy(['ingest', ...args, ...urls]).finally(() => server.close());
}

const like = expect.stringMatching;

test.each([{}, { content: 'unknown' }])('ING-13: a duplicate that was not compared is reported: %j', async (detail) => {
  expect(
    await ingest('a.json --json', { ingest: { results: [{ index: 1, duplicate: true, op: OP, ...detail }] } }),
  ).toEqual({
    code: 0,
    stdout: '{"stream":"0.events","accepted":0,"duplicates":1,"failed":0,"unchecked":1}\n',
    stderr: like(/^warning: 1 of the duplicates could not be compared/),
  });
});

test('an import warns of the records that the next one would store again', async () => {
  const results = [{ index: 1, ok: true }];
  expect(await ingest('no-id.json a.json --allow-missing-ids', { ingest: { results } })).toMatchObject({
    code: 0,
    stderr: like(/^warning: 1 of the accepted records had no id.*leave them out of later imports/),
  });
  const dryRun = await ingest('no-id.json --allow-missing-ids --dry-run', {
    ingest: { results: [{ index: 1, valid: true }] },
  });
  expect(dryRun.stderr).toMatch(/^warning: 1 of the valid records had no id/);
});

test.each<[string, Routes[string], RegExp]>([
  ['a.json', { results: [{ index: 1, ok: true }] }, /^warning: 1 of the records would be stored again/],
  ['a.json --dry-run', { results: [{ index: 1, valid: true }] }, /dry run: nothing was stored\n$/],
  ['a.json', 400, /--from-line 1; .* is stored twice/],
])('without deduplication, an import of %s does not advise ids or a rerun after %j', async (line, response, advice) => {
  const tables = { tables: [{ name: 'events', id_field: 'event_id', dedupe: false }] };
  const { stderr } = await ingest(`${line} --allow-missing-ids`, { tables, ingest: response });
  expect(stderr).toMatch(advice);
  expect(stderr).not.toMatch(/\bids?\b|command again/);
});

test.each([
  ['a.json --numbers n', 2, /^--numbers: is for CSV/],
  ['a.json --decimal comma', 2, /^--decimal: is for CSV/],
  ['a.csv --decimal comma', 2, /has no column of numbers.*--numbers/],
  ['a.csv --decimal ,', 2, /must be comma or point/],
  ['a.csv --dry-run --wait', 2, /^--wait: /],
  ['a.csv --from-line 3', 1, /^no records in .* from line 3 on/],
  ['a.csv --table rides', 5, /tidemark table add rides --from FILE/],
])('%s is refused', async (line, code, why) => {
  expect(await ingest(line)).toMatchObject({ code, stderr: like(why) });
});

test.each([
  ['retry.json', { ignore_in_repeats: ['/meta/try'] }],
  ['modes.json', { sender: { format: 'cloudevents' } }],
  ['deliveries.json', { sender: { format: 'github' } }],
])('ING-13: a dry run of %s ignores what ingest ignores in the repeats of a table with %j', async (file, rules) => {
  const valid = { results: [1, 2].map((index) => ({ index, valid: true })) };
  const tables = { tables: [{ name: 'events', id_field: 'event_id', ...rules }] };
  expect(await ingest(`${file} --dry-run`, { ingest: valid, tables })).toMatchObject({ code: 0 });
  expect(await ingest(`${file} --dry-run`, { ingest: valid })).toMatchObject({ code: 1 });
});

test('PAR-9: a dry run finds an id under two partition keys, unless ingest counts it for each key', async () => {
  const tables = { tables: [{ name: 'events', id_field: 'event_id', partition_key: 'org' }] };
  const dryRun = (...ids: string[]) => {
    const results = ids.map((id, at) => ({ index: at + 1, valid: true, dedupe_id: id }));
    return ingest('keys.json --dry-run', { tables, ingest: { results } });
  };
  expect(await dryRun('["a"]', '["a"]')).toMatchObject({
    code: 1,
    stderr: like(/keys.json:1 has the id a; .*set "id_field": \["org","event_id"\]/),
  });
  expect(await dryRun('["007","a"]', '["7","a"]')).toMatchObject({ code: 0 });
});

test('an import that is refused for an id under two partition keys names the setting that allows it', async () => {
  const tables = { tables: [{ name: 'events', id_field: 'event_id', partition_key: 'org', ordered: true }] };
  const results = [1, 2].map((index) => ({ index, valid: true, dedupe_id: '["a"]' }));
  expect(await ingest('keys.json', { tables, ingest: { results } })).toMatchObject({
    code: 1,
    stderr: like(/set "id_field": \["org","event_id"\].*none of the files was imported/s),
  });
});

test('--strict warns of an amount that no total can read, and says that it imports the record', async () => {
  const tables = { tables: [{ name: 'events', id_field: 'event_id', totals: { all: { by: [], sum: ['price'] } } }] };
  const responses = [{ valid: true }, { ok: true, op: OP }].map((result) => ({ results: [{ index: 1, ...result }] }));
  expect(await ingest('price.json --strict', { tables, ingest: responses })).toMatchObject({
    code: 0,
    stderr: like(/price.json:1: warning: .* not a plain decimal.*\nthese records are imported/),
  });
});

describe('--wait', () => {
  const tables = { tables: [{ name: 'events', id_field: 'event_id', revision: 2, totals: { all: { by: [] } } }] };

  test('names ops that are not folded, and says when it may not look for parked ones', async () => {
    const watermark = { ...MARK, not_folded: { event: 3 } };
    expect(await ingest('a.json --wait', { watermark, parked: 403 })).toMatchObject({
      code: 0,
      stderr: like(/^warning: 3 ops of 0.events are not folded.*\nwarning: .*parked.*observe\n$/),
    });
  });

  test('goes on until the view with the totals of the current file is shown', async () => {
    const old = { ...MARK, revisions: { '(totals)': 1 } };
    const shown = { ...MARK, revisions: { '(totals)': 2 } };
    const watermark = [old, old, { ...old, build: { folded_through: 0 } }, { ...shown, folded_through: 0 }, shown];
    expect(await ingest('a.json --wait', { tables, watermark })).toMatchObject({ code: 0, stderr: '' });
    expect(watermark).toEqual([shown]);
  });

  test('fails if a total cannot be read', async () => {
    const watermark = { ...MARK, revisions: { '(totals)': 2 } };
    expect(await ingest('a.json --wait', { tables, watermark, all: 409 })).toMatchObject({
      code: 1,
      stderr: like(/^the events are stored, but the total all cannot be read: 409/),
    });
  });

  test('fails if no worker begins to count the totals', async () => {
    let nowMs = 0;
    jest.spyOn(performance, 'now').mockImplementation(() => (nowMs += 4000));
    expect(await ingest('a.json --wait', { tables })).toMatchObject({
      code: 1,
      stderr: like(/^the events are stored, but the totals .* TIDEMARK_TABLES_DIR/),
    });
  });
});

describe('--dry-run', () => {
  const validOf = (count: number) => ({
    results: Array.from({ length: count }, (_, at) => ({ index: at + 1, valid: true })),
  });
  /** The three records with an unreadable `at` are first validated by themselves. */
  const dryRun = (usage: object) =>
    ingest('calls.json --dry-run', {
      tables: { tables: [{ name: 'events', id_field: 'event_id', totals: { usage } }] },
      ingest: JSON.stringify(usage).includes('"at"') ? [validOf(3), validOf(CALLS.length)] : validOf(CALLS.length),
    });

  test.each([
    [{ by: [{ field: 'at', every: 'day' }] }, /json:2: warning: total usage: "at" is not a time.*first of 2 records/],
    [{ by: [{ every: 'day' }, 'customer'] }, /json:1: warning: .*"customer" is missing.*first of 3 records/],
    [{ by: ['org', 'model'] }, /json:1: note: .*"model" is missing.*\ndry run: /],
    [{ by: [], sum: ['price'], max: ['price'] }, /json:2: warning: .*"price" is not a plain decimal.*\(1 record\)/],
    [{ by: [], latest: ['price'] }, /json:2: warning: .*"price" is not a plain decimal/],
    [{ by: [], where: { n: { gt: 0 } } }, /json:4: warning: .*"n" has another type.*\nfix these records/],
    [{ by: [], sum: ['fee'], where: { account: rawJSON('9007199254740993') } }, /json:1: .*"fee" is missing.*\(1 rec/],
    [{ by: [], median: ['n'] }, /^warning: the totals are not checked/],
  ])('reports what the total %j would overlook', async (total, stderr) => {
    // An import would refuse the records without a time.
    const code = stderr.source.includes('is not a time') ? 1 : 0;
    expect(await dryRun(total)).toMatchObject({ code, stderr: like(stderr) });
  });

  test('says nothing about a total that can read every record', async () => {
    const total = { by: ['org', { field: 'day', every: 'day' }, { every: 'day' }], sum: ['n'] };
    expect(await dryRun(total)).toMatchObject({ code: 0, stderr: like(/^dry run: .*\n$/) });
  });
});
