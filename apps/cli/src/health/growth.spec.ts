import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { writeMembers, writeTable } from '../kit/table-files.ts';
import { growthNotes } from './growth.ts';

test.each([
  [{ age: '90d' }, {}, [/0.calls, but these still grow: documents, op ids .*, record ids/]],
  [{ ops: 5, ids: '7d' }, { retention: '7d' }, [/still grow: documents$/]],
  [{ age: '90d', ids: '7d' }, { retention: '7d', documents: false }, []],
  [{ age: '90d', streams: ['0.other'] }, {}, []],
  [{}, {}, []],
])('doctor notes what grows under the rule %j in the table %j', async (rule, table, expected) => {
  const root = mkdtempSync(path.join(os.tmpdir(), 'tidemark-growth-'));
  const folder = path.join(root, 'tables');
  writeTable({ folder, tenant: '0', table: 'calls' }, table);
  const file = writeMembers(path.join(root, 'retention.json'), { rules: [{ streams: ['*'], ...rule }] });
  const notes = await growthNotes({ TIDEMARK_TABLES_DIR: folder, RELAY_RETENTION_FILE: file });
  rmSync(root, { recursive: true });
  expect(notes).toMatchObject(expected.map((what) => ({ level: 'note', what: expect.stringMatching(what) })));
});
