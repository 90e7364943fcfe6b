import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { EXIT } from '../kit/terminal.ts';
import { type Printed, printedBy } from '../testing/printed.ts';
import { readTable, type TablePlace, writeTable } from './files.ts';

let place: TablePlace;

beforeEach(() => {
  place = { folder: mkdtempSync(path.join(os.tmpdir(), 'tidemark-table-')), tenant: '0', table: 'calls' };
  jest.replaceProperty(process, 'env', { ...process.env, TIDEMARK_TABLES_DIR: place.folder });
  writeTable(place, {});
});
afterEach(() => {
  jest.restoreAllMocks();
  rmSync(place.folder, { recursive: true });
});

const table = (line: string): Promise<Printed> => printedBy(['table', ...line.split(' ')]);
const like = expect.stringMatching;

test('--first-arrival groups by the period of arrival before everything else', async () => {
  await table('total calls late --by model --every month --time time --first-by customer --first-arrival day');
  expect(readTable(place).totals).toEqual({
    late: { by: [{ every: 'day' }, 'customer', { field: 'time', every: 'month' }, 'model'] },
  });
});

test.each([
  ['--first-arrival month --arrival day', /not both/],
  ['--first-arrival week', /must be one of minute, hour, day, month/],
])('a total with %s is refused', async (options, why) => {
  expect(await table(`total calls late ${options}`)).toMatchObject({ code: 2, stderr: like(why) });
  expect(readTable(place)).toEqual({});
});

async function partition(): Promise<Printed> {
  const empty = json('{"head":0,"consumers":[],"next":null}');
  const relay = await listenPlainly({ host: '127.0.0.1', port: 0 }, async () => empty);
  return table(`partition calls 4 --yes --relay ${relay.url}`).finally(() => relay.close());
}

test.each([
  ['--by customer', /^warning: the total plan keeps the latest seats.* arrive together.*--time/],
  ['--arrival day --json', /^warning: .* arrive together/],
  ['--first-arrival day --every day --time at', /^warning: .* have the same "at".*send times that differ/],
])('a latest with %s gets a warning at the split and after it, but not before', async (options, warning) => {
  const line = `total calls plan --latest seats ${options}`;
  expect(await table(line)).toMatchObject({ code: 0, stderr: '' });
  expect(await partition()).toMatchObject({ code: 0, stderr: like(warning) });
  expect(await table('total calls plan --remove --yes')).toMatchObject({ code: 0, stderr: '' });
  expect(await table(line)).toMatchObject({ code: 0, stderr: like(warning) });
});

test('a split names the paths of an export and the cost of small requests, and does not warn of a sum', async () => {
  await table('total calls usage --sum price');
  const { stderr } = await partition();
  expect(stderr).toContain('0.calls/*.parquet and 0.calls~*of4/*.parquet');
  expect(stderr).toContain('fewer than about 64 events');
  expect(stderr).not.toContain('warning');
  expect(await table('total calls peak --max price')).toMatchObject({ code: 0, stderr: '' });
});

test.each([
  [0, /^$/],
  [7, /ops of 0.calls were deleted.*--yes/],
])('TOT-4: a removal at the floor %i is confirmed only by --yes, until something is added', async (floor, warning) => {
  const relay = await listenPlainly({ host: '127.0.0.1', port: 0 }, async () => json(`{"head":9,"floor":${floor}}`));
  const discard = () => JSON.stringify(readTable(place).discard);
  expect((await table('total calls fine')).stdout).toContain('reads its whole log');
  const printed = await table(`total calls fine --remove --json --relay ${relay.url}`).finally(() => relay.close());
  expect([printed, discard()]).toMatchObject([{ code: 0, stderr: like(warning) }, undefined]);
  await confirmRemoval('fine');
  expect(discard()).toBe('{"revision":2,"kinds":["fine"]}');
  await table('documents calls off --yes');
  expect(discard()).toBe('{"revision":3,"kinds":["fine","calls"]}');
  await table('total calls fine');
  expect(discard()).toBeUndefined();
});

/** The fold-worker has the total `fine`, and has removed `gone`. */
async function confirmRemoval(name: string): Promise<Printed> {
  const responses = [
    json('{"kinds":["calls","fine"]}'),
    { ...json(`{"error":"no total: ${name === 'gone' ? 'it was removed' : 'its totals are fine'}"}`), status: 404 },
  ];
  const fold = await listenPlainly({ host: '127.0.0.1', port: 0 }, async () => responses.shift()!);
  return table(`total calls ${name} --remove --yes --fold ${fold.url}`).finally(() => fold.close());
}

test('--remove --yes refuses a mistyped name, but can be repeated after the removal', async () => {
  expect(await confirmRemoval('fnie')).toMatchObject({
    code: EXIT.notFound,
    stdout: '',
    stderr: like(/no total fnie/),
  });
  expect(readTable(place)).toEqual({});
  expect(await confirmRemoval('gone')).toMatchObject({ code: 0, stdout: like(/confirmed the removal/) });
});
