import { writeFileSync } from 'node:fs';
import { ExportSite, range } from './export-site.ts';
import { at, useTables } from './exported-tables.ts';

jest.setTimeout(180_000);
useTables();

test('EXP-2: values keep every digit, and one that does not fit is a null that both commands name', async () => {
  const records = [
    '{"n":-9223372036854775808,"ok":true,"N":1.10,"_SEQ":"é😀","time":"2026-03-17","data":{"price":-99999999999999999999.999999999999999999,"lat":0.1}}',
    '{ "n": 9223372036854775808, "ok": null, "N": [1.0], "time": "soon", "data": {"price": "free", "lat": 1e999} }',
    '{"n":2.0,"time":1773705600,"data":{"price":"0.1000000000000000000000"}}',
    '{"data":{"price":1e20}}',
  ];
  await at.post('typed', records);
  const { stdout, stderr } = await at.ok(
    'export typed typed --columns /data/lat:double --rows 3 --json --accept n,time,data_price,data_lat',
  );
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
