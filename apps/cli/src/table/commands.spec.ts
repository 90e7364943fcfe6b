import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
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
