/** Rarer input, damaged files and a full disk. export.all.spec.ts has the usual cases. */
import { copyFileSync, cpSync, readFileSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { sharedData, testWith } from '@tidemark/kernel/testing';
import { SmallDisk } from '@tidemark/tools-services/testing';
import { range } from './export-site.ts';
import { FIRST, ODD, at, useTables } from './exported-tables.ts';

jest.setTimeout(180_000);
useTables();

test('EXP-2: a decimal is rounded to 18 places, half to even, and an integer never', async () => {
  const cases = [
    ['0.0016150000000000001', '0.001615000000000000'],
    ['0.5e-18', '0.000000000000000000'],
    ['1.5e-18', '0.000000000000000002'],
    ['2.5e-18', '0.000000000000000002'],
    ['2.5000001e-18', '0.000000000000000003'],
    ['-0.6e-18', '-0.000000000000000001'],
    ['-1.5e-18', '-0.000000000000000002'],
    ['-2.5e-18', '-0.000000000000000002'],
    ['5e-324', '0.000000000000000000'],
    ['"0.9999999999999999999"', '1.000000000000000000'],
    ['99999999999999999999.9999999999999999995', null],
  ];
  await at.post(
    'costs',
    cases.map(([cost]) => `{"cost":${cost},"n":${cost}}`),
  );
  const { stdout, stderr } = await at.ok(
    'export costs costs --columns cost:decimal,n:integer --rows 4 --json --accept cost,n',
  );
  expect(await at.read('costs/0.costs', 'cost, n')).toEqual(cases.map(([, rounded]) => [rounded, null]));
  expect(JSON.parse(stdout)).toMatchObject({ rounded: { cost: 10 }, unfit: { cost: 1, n: 11 } });
  expect(stderr).toContain('rounded to 18 decimals in cost (10)');
});

test('--hold exports from a log without retention, and says that it holds nothing', async () => {
  expect((await at.ok('export plain held --hold lake --strict')).stderr).toContain('--hold holds nothing yet');
  expect(await at.ids('held/0.plain')).toEqual(range(1, 5));
});

test('other ops are left out, also if a file has nothing else, and a pushed event need not be JSON', async () => {
  const op = { envelope_version: 1, lamport: 1, site: 1, target_kind: 'pushed', target_id: 'a', field: 'body' };
  for (const op_type of ['delete', 'set']) {
    const rest = { op_id: op_type, op_type, domain: 'event', value: '{', author: '', wall_clock: '' };
    writeFileSync(at.path('op.json'), JSON.stringify({ ...op, ...rest }));
    await at.ok('push 0.pushed op.json');
    await at.ok('export pushed pushed --columns a:text --accept a,_arrived_at');
  }
  expect(at.files('pushed/0.pushed')).toHaveLength(2);
  expect(await at.read('pushed/0.pushed', '*')).toEqual([[null, '2', 'set', null, '["a","_arrived_at"]', '{']]);
});

test('names with quotes, slashes and patterns stay text in paths and in SQL', async () => {
  const [folder, name] = [`it's [a]*?/x=1`, `"${ODD.replace('"', '""')}"`];
  await at.post(ODD, [JSON.stringify({ [ODD]: '=1+1', '': '' })]);
  await at.ok('export', ODD, folder);
  expect(at.files(folder)).toEqual(['0.%2E%2E%2Fa%22b%27c']);
  const { stdout } = await at.ok('sql --csv', folder, `SELECT * EXCLUDE (_op_id, _arrived_at, _record) FROM ${name}`);
  expect(stdout).toBe(`${name},_,_seq,_unfit\r\n'=1+1,"",1,\r\n`);
});

test('without DuckDB, sql prints the line that installs it', async () => {
  renameSync(at.path('cache'), at.path('away'));
  await at
    .fails(/^npm install --prefix '.*cache\/tidemark\/duckdb' @duckdb\/node-api@\S+$/m, 'sql plain', 'SELECT 1')
    .finally(() => renameSync(at.path('away'), at.path('cache')));
});

test.each<[string, (file: (seq: number) => string) => void, RegExp]>([
  ['a damaged last file', (file) => truncateSync(file(5), 500), /05\.parquet .* is damaged/],
  ['a missing file', (file) => rmSync(file(3)), /has 2 Parquet files, but 3 were exported/],
  ['a copied file', (file) => copyFileSync(file(5), file(6)), /it was renamed/],
])('%s fails both commands', async (folder, damage, message) => {
  cpSync(at.path('plain'), at.path(folder), { recursive: true });
  damage((seq) => at.path(`${folder}/0.plain/${FIRST.replace('1', String(seq))}`));
  await at.fails(message, 'export plain', folder);
  await at.fails(message, 'sql', folder, 'SELECT count(*) FROM plain');
});

test('damaged values fail the query that reads them', async () => {
  cpSync(at.path('plain'), at.path('flipped'), { recursive: true });
  const file = at.path(`flipped/0.plain/${FIRST}`);
  writeFileSync(file, readFileSync(file, 'latin1').replace('"event_id":1', '"event_id":7'), 'latin1');
  await at.fails(/ZSTD/i, 'sql flipped', 'SELECT _record FROM plain');
});

test("another table's files are refused, and not even a rewind removes them", async () => {
  cpSync(at.path('plain/0.plain'), at.path('mixed/0.other'), { recursive: true });
  await at.fails(/it has the events of 0\.plain/, 'export other mixed --rewind');
  expect(await at.ids('mixed/0.other')).toEqual(range(1, 5));
});

test('a full disk is named, and the next run completes the export', async () => {
  const disk = SmallDisk.mount('an export to a full disk', 1);
  if (disk === null) return;
  try {
    writeFileSync(`${disk.folder}/filler`, Buffer.alloc((1 << 20) - 4096));
    await at.fails(/the export .* is full/, 'export plain --rows 2', disk.folder);
    rmSync(`${disk.folder}/filler`);
    await at.ok('export plain', disk.folder);
    expect(await at.ids(`${disk.folder}/0.plain`)).toEqual(range(1, 5));
  } finally {
    disk.remove();
  }
});

const focus = sharedData('focus-sample.csv');
testWith(focus)('the sums of a real cloud bill equal its total to the last digit', async () => {
  await at.ok('table add focus --id Id --from', focus!);
  await at.ok('table total focus cost --by ProviderName --sum BilledCost');
  await Promise.all([at.restart('ingest'), at.restart('fold-worker')]);
  await at.ok('ingest --table focus --wait', focus!);
  expect((await at.ok('export focus focus --strict')).stderr).toMatch(
    /^columns of [^]*--columns .*ChargePeriodStart:time/,
  );
  const total = await at.ok('query focus cost --by ProviderName --csv');
  const sql = 'SELECT ProviderName, count(*) count, sum(BilledCost) "sum.BilledCost" FROM focus GROUP BY 1 ORDER BY 1';
  expect(total.stdout).toMatch(/^AWS,\d+,\d+\.\d{11}\r$/m);
  expect((await at.ok('sql focus --csv', sql)).stdout).toBe(total.stdout.replace(/\.?0+\r/g, '\r'));
});
