import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { meteringNotes } from '../health/metering.ts';
import { giveTotal } from './demo.ts';

test.each([
  ['the sample requires ids', true, []],
  ['a file says that ids are optional', false, []],
])('the table for %s', async (_, isSample, notes) => {
  const env = { TIDEMARK_DATA: mkdtempSync(path.join(os.tmpdir(), 'tidemark-data-')) };
  const tables = giveTotal(env, isSample)!;
  const found = await meteringNotes({ ...env, TIDEMARK_TABLES_DIR: tables });
  for (const folder of [tables, env.TIDEMARK_DATA]) rmSync(folder, { recursive: true });
  expect(found).toMatchObject(notes);
});
