import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { onDemand } from '../testing/application.ts';
import { root } from '../testing/root.ts';
import { ExportSite, range } from './export-site.ts';

jest.setTimeout(600_000);

const SCRIPT = `const session = new (require('chdb').Session)('clickhouse');
  for (const sql of process.argv.slice(1)) process.stdout.write(session.query(sql, 'CSV'));
  session.close();`;

let modules: string;
let at: ExportSite;
beforeAll(async () => {
  at = await ExportSite.start({ calls: { schema: { properties: { price: { type: 'number' } } } } });
  modules = await onDemand('chdb');
});
afterAll(() => at.remove());

/** Each call starts ClickHouse anew, on the same data. */
function clickhouse(...statements: string[]): string {
  const env = { ...process.env, NODE_PATH: modules };
  return execFileSync(process.execPath, ['--eval', SCRIPT, ...statements], {
    cwd: at.folder,
    env,
    encoding: 'utf8',
  });
}

test("the guide's recipe loads each event once with every digit, also after a restart and a TRUNCATE", async () => {
  await at.post(
    'calls',
    range(1, 30_000).map((id) => `{"event_id":${id},"price":${id}.000000000000000001}`),
  );
  await at.ok('export calls lake --rows 12000');
  const [create, insert] = /```sql\n([^`]*)```/
    .exec(readFileSync(path.join(root, 'docs/export.md'), 'utf8'))![1]!
    .split(';');
  const files = at.files('lake/0.calls').map((name) => `lake/0.calls/${name}`);
  const inserts = files.map((file) => insert!.replaceAll('FILE', file));
  const [sums, expected] = [
    'SELECT count(), uniqExact(_op_id), sum(price) FROM calls',
    '30000,30000,450015000.00000000000003\n',
  ];
  clickhouse(create!.replace('FILE', files[0]!), ...inserts.slice(0, 2));
  expect(clickhouse(...inserts.slice(1), sums, ...inserts, sums)).toBe(expected + expected);
  expect(clickhouse('TRUNCATE calls', ...inserts, sums)).toBe(expected);
});
