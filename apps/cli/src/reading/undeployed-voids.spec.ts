import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { checkVoids } from '../doctor/voids.ts';
import type { Api } from '../kit/api.ts';
import { fileOf, type TablePlace, writeTable } from '../kit/table-files.ts';
import { Problem } from '../kit/terminal.ts';
import { BillingSite, usageTotal } from '../testing/billing-site.ts';
import { findUndeployedVoids } from './undeployed-voids.ts';

const UNTIL = '2026-01-01T00:00:00.000Z';
const ENTRY = { where: { price: 500, env: ['test', null] }, arrived_to: UNTIL, reason: 'a test' };
const SHOWN = { where: '{"env":["test",null],"price":500}', arrived_from: null, arrived_to: UNTIL };
const TABLE = { revision: 2, totals: { usage: { by: [] } } };

let site: BillingSite;
let place: TablePlace;
beforeEach(() => {
  site = new BillingSite();
  place = { folder: path.join(site.folder, '../tables'), tenant: '0', table: 'events' };
  jest.replaceProperty(process, 'env', { ...process.env, TIDEMARK_TABLES_DIR: place.folder });
});
afterEach(() => {
  site.remove();
  jest.restoreAllMocks();
});

test('an invoice and a strict query fail until a void is deployed', async () => {
  await site.define([usageTotal()]);
  await site.send({ time: '2025-01-10', price: 2 }, { time: '2025-01-10', price: 500, env: 'test' });
  writeTable(place, { ...TABLE, void: [ENTRY] });
  const refusal = { code: 1, stderr: expect.stringMatching(/revision 2 with other voids .*: deploy that file/) };
  expect(await site.bill(1)).toMatchObject(refusal);
  expect(await site.run('query events usage --strict')).toMatchObject(refusal);
  expect(site.files).toEqual([]);

  await site.define([usageTotal()], { void: [{ where: SHOWN.where, arrivedFrom: null, arrivedTo: UNTIL }] });
  expect(await site.bill(1)).toMatchObject({ code: 0, stdout: expect.stringMatching(/,acme,1,2\r\n$/) });
});

test.each<[string, boolean, object, object]>([
  ['an undo', true, {}, { void: [SHOWN] }],
  ['a void under the same revision', true, { revision: 1, void: [ENTRY] }, {}],
  ['a void beside a held rebuild, which can be accepted', true, { void: [ENTRY] }, { build: { lacking_ops: 1 } }],
  ['a shorter list', true, { void: [{ ...ENTRY, where: { price: 500, env: ['test'] } }] }, { void: [SHOWN] }],
  ['a new revision with the same voids', false, { void: [ENTRY] }, { void: [SHOWN] }],
  ['an older file', false, { revision: 0 }, { void: [SHOWN] }],
  ['a table without events', false, { void: [ENTRY] }, { revisions: {} }],
])('%s is reported: %s', (_, isReported, file, mark) => {
  writeTable(place, { ...TABLE, ...file });
  expect(findUndeployedVoids(place, { revisions: { '(totals)': 1 }, ...mark }) !== null).toBe(isReported);
});

test('a file that lacks a void is deployed only on purpose', () => {
  writeTable(place, TABLE);
  expect(findUndeployedVoids(place, { revisions: { '(totals)': 1 }, void: [SHOWN] })?.fix).toMatch(
    /^it lacks the void of .*"price":500}, whose events would count again, so get the current file; only if/,
  );
});

test('doctor says what a file could undo if it cannot read the voids in effect', async () => {
  writeTable(place, TABLE);
  const fold = { request: () => Promise.reject(new Problem('no permission')) } as unknown as Api;
  expect(await checkVoids(fold, {})).toMatchObject([{ cure: expect.stringContaining('undoes those that it lacks') }]);
});

test('an absent or invalid file is not compared', () => {
  const mark = { revisions: { '(totals)': 0 }, void: [SHOWN] };
  expect(findUndeployedVoids(place, mark)).toBeNull();
  writeTable(place, TABLE);
  writeFileSync(fileOf(place), '{');
  expect(findUndeployedVoids(place, mark)).toBeNull();
});
