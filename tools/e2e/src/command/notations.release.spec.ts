// Takes exports in the notations of various vendors through the README's four commands.
import { createRequire } from 'node:module';
import { duckDbEnv } from '../export/export-site.ts';
import { buildServices } from '../testing/service-process.ts';
import { COSTS, csvOf, VendorSite } from './vendor-site.ts';

jest.setTimeout(300_000);

const like = expect.stringMatching;
const costs = (...cells: string[]) => csvOf(...cells.map((cell) => `2026-04-01,7,${cell}`));
const semicolons = (...cells: string[]) => `date;customer;cost\n${cells.map((c) => `2026-04-01;7;${c}\n`).join('')}`;
const json = (...values: unknown[]) =>
  JSON.stringify(values.map((cost) => ({ date: '2026-04-01', customer: 7, cost })));

/** The table is made from `sample`, by default from the file itself. Without `option`, the import must ask for it. */
const CASES = [
  { name: 'commas.csv', content: semicolons('1,50', '2'), option: '--decimal comma', billed: ['7,2,3.50'] },
  { name: 'points.csv', content: semicolons('1.250', '750'), option: '--decimal comma', billed: ['7,2,2000'] },
  { name: 'dollars.csv', content: costs('$1.50', '($0.25)', '1.0E2', '0E-6176'), billed: ['7,4,101.25'] },
  {
    name: 'late.csv',
    sample: costs('1'),
    content: costs(...Array<string>(1100).fill('1.000'), '"0,5"'),
    option: '--decimal comma',
    billed: ['7,1101,1100000.5'],
  },
  { name: 'texts.json', sample: json(1), content: json(1, '4,00'), option: '--decimal comma', billed: ['7,2,5.00'] },
  {
    name: 'accounts.csv',
    sample: costs('1'),
    content: csvOf('2026-04-01,07,20', '2026-04-01,7,1', '2026-04-01,A-7,300'),
    billed: ['07,1,20', '7,1,1', 'A-7,1,300'],
  },
  {
    name: 'dates.csv',
    sample: csvOf('20260401,7,1'),
    content: `Account,4711\nService,Gas\n\n${csvOf('20260401,7,1', '2026-04,7,2', '"Wed, 01 Apr 2026 10:00 GMT",7,4')}`,
    option: '--dates ymd',
    billed: ['7,3,7'],
  },
].map((one) => ({ ...one, table: one.name.split('.')[0]! }));

const FILTERED = [
  { table: 'by_name', field: 'cost' },
  { table: 'by_pointer', field: '/cost' },
];

let site: VendorSite;
beforeAll(async () => {
  await buildServices();
  site = await VendorSite.create();
  await site.useFixedPorts({ TIDEMARK_TABLES_DIR: site.path('tables') });
  for (const { name, table, content, sample = content } of CASES) {
    site.write(name, sample);
    await site.succeed(`table add ${table} --from ${name} --id whole-row --require customer`);
    await site.succeed(`table total ${table} usage --by customer --every day --time date --sum cost`);
    site.write(name, content);
  }
  const schema = { type: 'object', properties: { cost: { type: 'number' } } };
  site.saveTable('strict', { ...COSTS, schema });
  site.saveTable('sheets', COSTS);
  for (const { table, field } of FILTERED) {
    const usage = { by: COSTS.totals.usage.by, where: { [field]: { gt: 1000 } } };
    site.saveTable(table, { ...COSTS, schema, totals: { usage } });
  }
  await site.start();
});
afterAll(() => site.remove());

test.each(CASES)('$name is billed as $billed', async ({ name, table, option, billed }) => {
  const line = `ingest ${name} --table ${table}`;
  if (option) expect(await site.command(line)).toMatchObject({ code: 1, stderr: like(`give ${option}`) });
  await site.succeed(option ? `${line} ${option}` : line);
  expect(await site.bill(table)).toEqual(billed.map((row) => `2026-04-01/2026-05-01,false,${row}`));
});

test('a required field with a proposed type must have a value', async () => {
  site.write('nobody.json', '{"date":"2026-05-01","cost":1}\n{"date":"2026-05-01","customer":null,"cost":1}');
  const ended = await site.command('ingest nobody.json --table texts');
  expect(ended).toMatchObject({
    code: 1,
    stdout: like(/failed +2/),
    stderr: like(/:1: .*customer.*\n.*:2: .*customer/),
  });
});

test('a schema that demands numbers gets them from amounts with a currency, and still refuses words', async () => {
  site.write('strict.csv', costs('1.250', '"2,50"'));
  expect((await site.command('ingest strict.csv --table strict')).stderr).toMatch(
    /--decimal comma\nnothing was stored/,
  );
  site.write('strict.csv', costs('€1.50', 'Included'));
  const stderr = like(/:3: .*"Included".*\n.*the currency € is dropped/);
  expect(await site.command('ingest strict.csv --table strict')).toMatchObject({ code: 1, stderr });
  expect(await site.sum('strict')).toBe('1,1.50');
});

test.each(FILTERED)('a count that filters by $field gets no row of a file with a wrong mark', async ({ table }) => {
  site.write('filtered.csv', costs('1.250', '"2,50"'));
  const line = `ingest filtered.csv --table ${table}`;
  expect(await site.command(line)).toMatchObject({ code: 1, stderr: like(/--decimal comma\nnothing was stored/) });
  await site.succeed(`${line} --decimal comma`);
  expect(await site.bill(table)).toEqual(['2026-04-01/2026-05-01,false,7,1']);
});

test('a replacement reads dates with one reading, and erases nothing if a file has others', async () => {
  site.write('evident.csv', csvOf('1 Apr 2026,7,1', '2026/04/02,7,2'));
  site.write('unclear.csv', csvOf('4/3/2026,7,4'));
  const options = '--table sheets --replace --yes';
  await site.succeed(`ingest evident.csv ${options}`);
  const stderr = like(/unclear.csv:2: .*give --dates[^]*nothing was erased/);
  expect(await site.command(`ingest evident.csv unclear.csv ${options}`)).toMatchObject({ code: 1, stderr });
  expect(await site.sum('sheets')).toBe('2,3');
});

test.each(['', ' --replace --yes'])('ingest%s refuses files in different currencies', async (options) => {
  site.write('yen.csv', csvOf('2026-05-01,7,¥500'));
  const stderr = like(/yen.csv:2: .*is in ¥, while earlier amounts are in \$.*\nnothing was stored/);
  expect(await site.command(`ingest dollars.csv yen.csv --table costs${options}`)).toMatchObject({ code: 1, stderr });
});

test('the statement in the refusal of a Parquet file converts it without losing a digit', async () => {
  await duckDbEnv(site.folder);
  const { DuckDBInstance } = createRequire(site.path('cache/tidemark/duckdb/index.js'))('@duckdb/node-api');
  const instance = await DuckDBInstance.create(':memory:', { autoinstall_known_extensions: 'false' });
  const connection = await instance.connect();
  const run = (sql = '') => connection.run(sql.replaceAll("'export.", `'${site.path('export')}.`));
  try {
    const row = "TIMESTAMPTZ '2026-04-02 10:00:00Z' AS date, 'acme' AS customer, 9007199254740993.01 AS cost";
    await run(`COPY (SELECT ${row}) TO 'export.parquet'`);
    const { stderr } = await site.command('ingest export.parquet --table costs');
    await run(/duckdb -c "(.*)"/.exec(stderr)?.[1]);
  } finally {
    connection.closeSync();
    instance.closeSync();
  }
  await site.succeed('ingest export.csv --table costs');
  expect(await site.bill('costs')).toEqual(['2026-04-01/2026-05-01,false,acme,1,9007199254740993.01']);
});
