import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { pastedArgs, printedBy } from '../testing/printed.ts';

const folder = mkdtempSync(path.join(os.tmpdir(), "tidemark times'"));
const file = path.join(folder, 'calls.csv');
const like = expect.stringMatching;
const dailyBy = (field: string) => ({ usage: { by: [{ field, every: 'day' }] } });
const csvOf = (times: string[]) => `id,at\n${times.map((time, at) => `${at},${time}\n`).join('')}`;
const MICROSECONDS = '1743300000000000';

let table: object;
let stored: string[];
let url: string;
const server = createServer((request, response) => {
  response.setHeader('content-type', 'application/json');
  void respond(request).then((body) => response.end(JSON.stringify(body)));
});

/** Acts as ingest, with `timestamps` that read one number of microseconds. */
async function respond(request: IncomingMessage): Promise<object> {
  if (request.method === 'GET') return { tables: [table] };
  const records = (await text(request)).trim().split('\n');
  const isDryRun = request.url?.includes('validate');
  if (!isDryRun) stored.push(...records);
  const results = records.map((record, at) => ({
    index: at + 1,
    ...(isDryRun ? { valid: true, record: record.replace(MICROSECONDS, '2025-03-30T02:00:00Z') } : { ok: true }),
  }));
  return { results };
}

beforeAll(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
afterAll(async () => {
  await once(server.close(), 'close');
  rmSync(folder, { recursive: true });
});

async function ingest(content: string, options = '', changes = {}) {
  table = { name: 'events', id_field: 'id', totals: dailyBy('at'), ...changes };
  stored = [];
  writeFileSync(file, content);
  const printed = await printedBy(['ingest', file, '--ingest', url, ...options.split(' ').filter(Boolean)]);
  return { ...printed, stored };
}

test.each([
  [['', '3/30/2025'], /:3: .*"at" is "3\/30\/2025".*give --dates mdy if the month comes first; --allow-undated/],
  [['3/4/2025'], /--dates mdy .*, or --dates dmy /],
  [['2025/03/04 00:47', '20250304'], /give --dates ymd; --allow-undated/],
  [['March 4 25'], /give --dates mdy; --allow-undated/],
  [['3/3/2025'], /--dates mdy .*, or --dates dmy /],
  [['03/03/03'], /--dates mdy .*, or --dates dmy .*, or --dates ymd /],
  [['1775034000123456'], /microseconds since 1970, add "timestamps": \[\{"field":"at","epoch":"us"\}\] to the file/],
  [['1775034000123456789'], /nanoseconds since 1970, add "timestamps": \[\{"field":"at","epoch":"ns"\}\] to the file/],
  [['17750340001234567'], /write times like 2026-03-17/],
  [['45746'], /write times like 2026-03-17/],
])('a file with the times %j is stored only with --allow-undated', async (times, why) => {
  expect(await ingest(csvOf(times))).toMatchObject({ code: 1, stderr: like(why), stored: [] });
  expect(await ingest(csvOf(times), '--dry-run')).toMatchObject({ code: 1, stderr: like(why), stored: [] });
  expect((await ingest(csvOf(times), '--allow-undated')).stored).toHaveLength(times.length);
});

test('the refusal of nanoseconds asks for a number only if they are text', async () => {
  const content = csvOf(['1775034000123456789']);
  expect((await ingest(content)).stderr).toContain('give --numbers at for CSV, or remove its quotes in JSON');
  expect((await ingest(content, '--numbers at')).stderr).toContain('"ns"}] to the file of the table; --allow-undated');
});

test('a time that only the timestamps of the table can read is stored', async () => {
  expect(await ingest(csvOf([MICROSECONDS, '2025-03-30']))).toMatchObject({ code: 0, stored: { length: 2 } });
});

test.each([
  ['20260401', /give --dates ymd; --allow-undated/],
  ['45746', /write times like/],
  ['', /finds no time in "at": add the time; --allow-undated/],
])('among readable times, a record with %j is stored only with --allow-undated', async (time, why) => {
  const content = csvOf([time, '2025-03-30']);
  expect(await ingest(content)).toMatchObject({ code: 1, stderr: like(why), stored: ['{"id":"1","at":"2025-03-30"}'] });
  expect(await ingest(content, '--dry-run')).toMatchObject({ code: 1, stderr: like(/:2: .*would refuse this record/) });
  expect(await ingest(content, '--allow-undated')).toMatchObject({ code: 0, stored: { length: 2 } });
});

test('an unreadable time fails also after the first batch', async () => {
  const content = csvOf([...Array<string>(1100).fill('2025-03-30'), 'soon']);
  expect(await ingest(content)).toMatchObject({ code: 1, stderr: like(/:1102: .*"soon"/), stored: { length: 1100 } });
});

test.each([
  ['ID,AT,KIND', { kind: 'call' }, /rename "AT" to "at".*\nnothing was stored/],
  ['id,at\u200b,kind', { kind: 'call' }, /rename "at\\u\{200b\}" to "at"/],
  ['id,when,kind', { kind: 'call' }, /finds no time in "at".*\nnothing was stored/],
])('a file with the header %s is refused', async (header, where, why) => {
  const totals = { usage: { ...dailyBy('at').usage, where } };
  const printed = await ingest(`${header}\n1,2025-03-30,call\n`, '', { totals });
  expect(printed).toMatchObject({ code: 1, stderr: like(why), stored: [] });
});

test.each([
  [{ ...dailyBy('at'), refunds: dailyBy('refunded_at').usage }],
  [{ refunds: { ...dailyBy('refunded_at').usage, where: { id: '7' } } }],
])('a record needs no time for a second total, or for one that leaves it out: %j', async (totals) => {
  expect(await ingest(csvOf(['2025-03-30']), '', { totals })).toMatchObject({ code: 0, stored: { length: 1 } });
});

test('--dates stores the same records and ids as the ISO copy, and warns once of a date in the id', async () => {
  const changes = { id_field: 'event_id' };
  const iso = await ingest(csvOf(['2025-03-30', '2025-04-01T14:05:00']), '--id id,at --dates dmy', changes);
  expect(iso).toMatchObject({ code: 0, stderr: '' });
  expect(await ingest(csvOf(['30.03.2025', '1.4.2025 2:05 PM']), '--id id,at --dates dmy', changes)).toEqual({
    ...iso,
    stderr: like(/^warning: .*part of the id.*\n$/),
  });
});

test('--dates changes only the time of a JSON record, and fails a record without a real date', async () => {
  const recordOf = (at: string) => `{"id":1.10,"at":"3/4/2025","é":{"at":"${at}"}}`;
  const content = `${recordOf('3/4/2025')}\n${recordOf('2/30/2025')}`;
  expect(await ingest(content, '--format json --dates mdy', { totals: dailyBy('/é/at') })).toMatchObject({
    code: 1,
    stderr: like(/:2: .*"2\/30\/2025"/),
    stored: [recordOf('2025-03-04')],
  });
});

test('--dates stores nothing if a late line shows the other order, or if no total has a time', async () => {
  const content = csvOf([...Array<string>(1100).fill('1/3/2025'), '13/3/2025']);
  const stderr = like(/:1102: .*--dates dmy.*\nnothing was stored/);
  expect(await ingest(content, '--dates mdy')).toMatchObject({ code: 1, stderr, stored: [] });
  expect(await ingest(content, '--dates dmy', { totals: {} })).toMatchObject({ code: 2, stored: [] });
});

test('a table that is given as a file leads to a command that works', async () => {
  const { code, stderr } = await ingest(csvOf(['3/4/2025']), 'calls --dates mdy --json', { name: 'calls' });
  expect(code).toBe(2);
  await printedBy(pastedArgs(stderr));
  expect(stored).toEqual(['{"id":"0","at":"2025-03-04"}']);
});

test('--dates fails a record without a real date also if the total filters by its time', async () => {
  const totals = { usage: { ...dailyBy('at').usage, where: { at: { from: '2025-01-01' } } } };
  expect(await ingest(csvOf(['3/4/2025', '2/30/2025']), '--dates mdy', { totals })).toMatchObject({
    code: 1,
    stored: ['{"id":"0","at":"2025-03-04"}'],
  });
});

describe('without an option', () => {
  test.each(['id', 'whole-row'])(
    'dates with one reading are stored as with --dates, with the id %s',
    async (id_field) => {
      const content = csvOf(['3 Jun 2026', '"June 3, 2026"', '2026/06/04', '2026-04-01 9:15:00', '2026-06-05']);
      const { code, stored } = await ingest(content, '--accept overlap', { id_field });
      const times = ['2026-06-03', '2026-06-03', '2026-06-04', '2026-04-01T09:15:00', '2026-06-05'];
      expect([code, stored.map((record) => JSON.parse(record).at)]).toEqual([0, times]);
      expect((await ingest(content, '--dates dmy', { id_field })).stored).toEqual(stored);
      expect((await ingest(content, '--dry-run', { id_field })).stderr).not.toContain('refuse');
    },
  );

  test.each(['4/1/2026', '30.03.2026', '03-Jun-26', 'June 3 26', '20260604', '2026-06', '2026/13/04', 'soon'])(
    'a late %s refuses the file',
    async (time) => {
      const content = csvOf([...Array<string>(1100).fill('3 Jun 2026'), time]);
      expect(await ingest(content)).toMatchObject({ code: 1, stored: [] });
    },
  );

  test('the time of an access log is stored with its offset', async () => {
    const printed = await ingest(csvOf(['01/Apr/2026:09:00:00 +0200']));
    expect(printed).toMatchObject({ code: 0, stderr: '', stored: ['{"id":"0","at":"2026-04-01T09:00:00+0200"}'] });
  });

  test('a date in the id is refused', async () => {
    const printed = await ingest(csvOf(['3 Jun 2026']), '', { id_field: ['id', 'at'] });
    expect(printed).toMatchObject({ code: 1, stderr: like(/give --dates dmy/), stored: [] });
  });

  test('a date that fails no record stays as it is written, and is never guessed', async () => {
    const totals = { usage: { ...dailyBy('at').usage, where: { id: '1' } } };
    const kept = { code: 0, stored: ['{"id":"0","at":"3 Jun 2026"}'] };
    expect(await ingest(csvOf(['3 Jun 2026']), '--allow-undated')).toMatchObject(kept);
    expect(await ingest(csvOf(['3 Jun 2026']), '', { totals })).toMatchObject(kept);
    expect(await ingest(csvOf(['04/01/26', '3 Jun 2026']), '', { totals })).toMatchObject({ code: 1, stored: [] });
  });
});
