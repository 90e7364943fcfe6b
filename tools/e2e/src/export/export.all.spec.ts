import { copyFileSync, cpSync, readFileSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { sharedData, testWith } from '@tidemark/kernel/testing';
import { SmallDisk } from '@tidemark/tools-services/testing';
import { escapeToken } from '@tidemark/wire';
import { ExportSite, range } from './export-site.ts';

jest.setTimeout(180_000);

const ODD = `../a"b'c`;
const TYPED = {
  schema: { properties: { n: { type: 'integer' }, ok: { type: ['boolean', 'null'] }, N: {}, _SEQ: {} } },
  totals: { usage: { by: [{ field: 'time', every: 'day', zone: 'Europe/Berlin' }], sum: ['/data/price'] } },
};
const FIRST = '0000000000000000001.parquet';

let at: ExportSite;
beforeAll(async () => {
  const odd = { schema: { properties: { [ODD]: {}, '': {} } } };
  at = await ExportSite.start({ typed: TYPED, [escapeToken(ODD)]: odd, plain: {}, other: {}, pushed: {}, costs: {} });
  await at.post('plain', range(1, 5));
  await at.ok('export plain plain --rows 2');
}, 600_000);
afterAll(() => at.remove());

test('EXP-2: values keep every digit, and one that does not fit is a null that both commands name', async () => {
  const records = [
    '{"n":-9223372036854775808,"ok":true,"N":1.10,"_SEQ":"é😀","time":"2026-03-17","data":{"price":-99999999999999999999.999999999999999999,"lat":0.1}}',
    '{ "n": 9223372036854775808, "ok": null, "N": [1.0], "time": "soon", "data": {"price": "free", "lat": 1e999} }',
    '{"n":2.0,"time":1773705600,"data":{"price":"0.1000000000000000000000"}}',
    '{"data":{"price":1e20}}',
  ];
  await at.post('typed', records);
  const { stdout, stderr } = await at.ok('export typed typed --columns /data/lat:double --rows 3 --json');
  const unfit = { n: 1, time: 1, data_price: 2, data_lat: 1 };
  expect(JSON.parse(stdout)).toEqual({
    stream: '0.typed',
    added: 4,
    events: 4,
    files: 2,
    through: 4,
    gaps: 0,
    unfit,
    rounded: {},
  });
  expect(await at.read('typed/0.typed', 'n, ok, N_2, _SEQ_2, epoch(time), data_price, data_lat, _unfit')).toEqual([
    ['-9223372036854775808', true, '1.10', 'é😀', 1773702000, '-99999999999999999999.999999999999999999', 0.1, null],
    [null, null, '[1.0]', null, null, null, null, '["n","time","data_price","data_lat"]'],
    ['2', null, null, null, 1773705600, '0.100000000000000000', null, null],
    [null, null, null, null, null, null, null, '["data_price"]'],
  ]);
  expect((await at.read('typed/0.typed', '_record')).flat()).toEqual(records);
  expect(stderr).toContain('null in n (1), time (1), data_price (2), data_lat (1);');
  expect(await at.ok('sql typed --json', 'SELECT n, time, data_price FROM typed WHERE data_price < 0')).toMatchObject({
    stdout:
      '{"n":-9223372036854775808,"time":"2026-03-16 23:00:00+00","data_price":-99999999999999999999.999999999999999999}\n',
    stderr: stderr.slice(stderr.indexOf('warning:')),
  });
});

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
  const { stdout, stderr } = await at.ok('export costs costs --columns cost:decimal,n:integer --rows 4 --json');
  expect(await at.read('costs/0.costs', 'cost, n')).toEqual(cases.map(([, rounded]) => [rounded, null]));
  expect(JSON.parse(stdout)).toMatchObject({ rounded: { cost: 10 }, unfit: { cost: 1, n: 11 } });
  expect(stderr).toContain('rounded to 18 decimals in cost (10)');
});

test('--hold exports from a log without retention, and says that it holds nothing', async () => {
  expect((await at.ok('export plain held --hold lake --strict')).stderr).toContain('--hold holds nothing yet');
  expect(await at.ids('held/0.plain')).toEqual(range(1, 5));
});

test('EXP-3: later files keep the first columns, and a run names what has changed', async () => {
  await at.post('other', [1]);
  await at.ok('export other changed --columns event_id:integer');
  at.saveTable('other', { schema: { properties: { fare: { type: 'number' } } } });
  await at.restart('ingest');
  await at.post('other', [2]);
  expect((await at.ok('export other changed')).stderr).toMatch(
    /^warning: the files lack fare:decimal; .* new place\n$/,
  );
  expect(await at.read('changed/0.other', `COLUMNS('^[^_]')`)).toEqual([['1'], ['2']]);
});

test('other ops are left out, also if a file has nothing else, and a pushed event need not be JSON', async () => {
  const op = { envelope_version: 1, lamport: 1, site: 1, target_kind: 'pushed', target_id: 'a', field: 'body' };
  for (const op_type of ['delete', 'set']) {
    const rest = { op_id: op_type, op_type, domain: 'event', value: '{', author: '', wall_clock: '' };
    writeFileSync(at.path('op.json'), JSON.stringify({ ...op, ...rest }));
    await at.ok('push 0.pushed op.json');
    await at.ok('export pushed pushed --columns a:text');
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

test('EXP-6: sql prints every digit, also within lists, and keeps columns of the same name', async () => {
  const sql = `SELECT sum(_seq) + 9007199254740992 a, [100.00, -.50] a, {'b': 'nan'::DOUBLE} c, MAP {1: 2} d FROM plain`;
  expect((await at.ok('sql plain --json', sql)).stdout).toBe(
    '{"a":9007199254741007,"a:1":[100,-0.5],"c":{"b":"NaN"},"d":{"1":2}}\n',
  );
  expect(await at.ok('sql plain', 'SELECT count(*) n FROM plain')).toMatchObject({
    stdout: 'n\n5\n',
    stderr: '1 row\n',
  });
});

test('EXP-6: sql reaches only its folder, loads no extension, and cannot be reconfigured', async () => {
  writeFileSync(at.path('beside.csv'), 'a\n1\n');
  await at.fails(/Permission Error/, 'sql plain', `FROM read_csv('../beside.csv')`);
  await at.fails(/Permission Error/, 'sql plain', `LOAD './own.duckdb_extension'`);
  await at.fails(/locked/, 'sql plain', 'SET autoload_known_extensions = true');
  expect(await at.fails(/has no events/, 'sql misspelt', 'SELECT 1')).toBe(5);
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

test('EXP-4: another log with the same ids is refused, and its erasure removes no file', async () => {
  const other = await ExportSite.start({ plain: {} });
  try {
    await other.post('plain', range(1, 6));
    await other.fails(/restored, or is another one/, 'export plain', at.path('plain'));
    await fetch(`${other.urls.relay}/v1/streams/0.plain`, { method: 'DELETE' });
    await other.fails(/written from another address/, 'export plain', at.path('plain'));
    expect(await at.ids('plain/0.plain')).toEqual(range(1, 5));
  } finally {
    await other.remove();
  }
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
