// Variations of the check of a plain import for restated rows. The advice spec has the usual case.
import { buildServices } from '../testing/service-process.ts';
import { LARGE } from './disturbed-replace.ts';
import { COSTS, csvOf, daysOf, VendorSite } from './vendor-site.ts';

jest.setTimeout(300_000);

const like = expect.stringMatching;
const FIRST = csvOf('2026-04-01,acme,1', '2026-04-01,acme,2', '2026-04-02,acme,3', '2026-04-03,acme,4');
const LATER_EXPORTS: [table: string, content: string, stderr: RegExp][] = [
  [
    'grown',
    FIRST.replace(',4', ',10'),
    /1 earlier row that this file lacks, first for "acme" in the day of 2026-04-03/,
  ],
  [
    'discounted',
    daysOf('04', [9, 9, 9]),
    /4 earlier rows that this file lacks.*its own table\n.*--accept overlap.*--replace/,
  ],
  ['withdrawn', FIRST.replace('2026-04-02,acme,3\n', ''), /1 earlier row .*2026-04-02/],
  ['taxed', FIRST.replace(',1', ',1.5'), /1 earlier row .*2026-04-01/],
  ['longer', `${FIRST}2026-04-03,acme,5\n2026-04-04,acme,6\n`, /^$/],
  ['first', FIRST.replace('2026-04-01,acme,1\n', ''), /1 earlier row .*2026-04-01/],
  ['rolling', FIRST.replace(/2026-04-01.*\n/g, ''), /^$/],
  ['neighbour', daysOf('04', [1, 2], 'globex'), /^$/],
  ['wider', 'date,customer,tag,cost\n2026-05-01,acme,a,1\n', /^$/],
];

let site: VendorSite;
beforeAll(async () => {
  await buildServices();
  site = await VendorSite.create();
  const tables = ['voided', 'timed', 'large', 'resumed', 'completed', 'unchecked', 'hourly', 'parts'];
  for (const table of [...tables, ...LATER_EXPORTS.map(([name]) => name)]) site.saveTable(table, COSTS);
  site.saveTable('undated', { ...COSTS, totals: { usage: { by: [{ every: 'day' }], sum: ['cost'] } } });
  for (const table of ['later', 'monthly', 'growing', 'shorter', 'killed'])
    site.saveTable(table, { id_field: 'whole-row', require_id: true });
  site.write('first.csv', FIRST);
  site.write('large.csv', LARGE);
  await site.start();
});
afterAll(() => site.remove());

describe('a plain import', () => {
  test.each(LATER_EXPORTS)('fails only if stored rows are not repeated: %s', async (table, content, stderr) => {
    site.write('later.csv', content);
    expect(await site.command(`ingest first.csv --table ${table}`)).toMatchObject({ code: 0, stderr: '' });
    const code = stderr.test('') ? 0 : 1;
    expect(await site.command(`ingest later.csv --table ${table}`)).toMatchObject({ code, stderr: like(stderr) });
  });

  test('tells an export that begins within a day from one that withdraws a row of that day', async () => {
    const rows = ['01 08:00,acme,1', '01 09:00,acme,2', '01 10:00,acme,3', '01 11:00,acme,4', '02 08:00,acme,5'];
    const importRows = (...kept: number[]) => {
      site.write('timed.csv', csvOf(...kept.map((nth) => `2026-04-${rows[nth]}`)));
      return site.command('ingest timed.csv --table timed --wait');
    };
    expect(await importRows(0, 1, 2, 3)).toMatchObject({ code: 0 });
    expect(await importRows(2, 3, 4)).toMatchObject({ code: 0, stderr: '' });
    await site.succeed('table void timed --where {"date":"2026-04-01\\u002008:00"} --reason wrong --yes');
    expect(await importRows(2, 4)).toMatchObject({ code: 1, stderr: like(/ 1 earlier row that this file lacks/) });
    await expect(site.bill('timed')).rejects.toThrow(/^restated-rows /m);
  });

  test('compares the whole span of an unsorted file, but not with its own earlier batches', async () => {
    await site.succeed('ingest first.csv --table large');
    const { stderr } = await site.command('ingest large.csv --table large');
    expect(stderr).toMatch(
      /^large.csv: warning: .* 3 earlier rows that this file lacks.*\nall rows are stored.*\n.*consumers remove.*\n$/,
    );
  });

  test('stores the files after the one that fails it, and its marker outlasts a later import', async () => {
    site.write('part-1.csv', csvOf('2026-04-02,acme,1', '2026-04-02,acme,5'));
    site.write('part-2.csv', csvOf('2026-04-02,acme,5', '2026-04-02,acme,2'));
    const imported = await site.command('ingest part-1.csv part-2.csv may.csv --table costs --accept shared');
    expect(imported).toMatchObject({ code: 1, stdout: like(/accepted +4/) });
    await site.succeed('ingest may.csv --table costs');
    await site.succeed('ingest may.csv --table costs --accept overlap');
    await expect(site.bill('costs')).rejects.toThrow(/^restated-rows /m);
    expect((await site.command('status')).stdout).toContain('may have restated rows');
  });

  test('passes hourly files without an option, and fails a corrected hour', async () => {
    const importHour = (hour: number, cost: number) => {
      site.write('hour.csv', csvOf(`2026-04-05T0${hour}:10:00Z,acme,${cost}`));
      return site.command('ingest hour.csv --table hourly');
    };
    // The job of the last hour runs twice.
    for (const hour of [1, 2, 3, 3]) expect(await importHour(hour, 1)).toMatchObject({ code: 0, stderr: '' });
    expect(await site.bill('hourly')).toEqual([like(/acme,3,3$/)]);
    expect(await importHour(3, 2)).toMatchObject({ code: 1, stderr: like(/ 1 earlier row /) });
  });

  test('refuses the parts of one export, whose equal rows all count once they are joined', async () => {
    const parts = [3, 5].map((rows) => csvOf(...Array<string>(rows).fill('2026-04-04,acme,1')));
    for (const [at, part] of parts.entries()) site.write(`sms-${at}.csv`, part);
    const refused = await site.command('ingest sms-0.csv sms-1.csv --table parts');
    expect(refused).toMatchObject({ code: 1, stderr: like(/join them, as with cat.*\nnothing was stored/) });
    site.write('sms.csv', parts.join(''));
    await site.succeed('ingest sms.csv --table parts');
    expect(await site.bill('parts')).toEqual([like(/acme,8,8$/)]);
  });

  test('does not warn when --dates completes it', async () => {
    site.write('hours.csv', csvOf('2026-04-01 10:15,acme,1', '26-04-02 9:15,acme,2', '2026-04-02 10:15,acme,3'));
    const line = 'ingest hours.csv --table completed';
    expect(await site.command(line)).toMatchObject({ code: 1, stdout: like(/accepted +2/) });
    expect(await site.command(`${line} --dates ymd`)).toMatchObject({
      code: 0,
      stdout: like(/accepted +1/),
      stderr: '',
    });
  });

  test('warns of voided rows, and --replace refuses their table', async () => {
    await site.succeed('ingest so-far.csv --table voided --wait');
    await site.succeed('table void voided --where {"customer":"acme"} --reason restated --yes');
    const { stderr } = await site.command('ingest final.csv --table voided');
    expect(stderr).toMatch(/does not count 2 earlier rows that this file repeats.*after a void/);
    const refused = await site.command('ingest final.csv --table voided --replace --yes');
    expect(refused).toMatchObject({ code: 1, stderr: like(/void entries.*\nnothing was erased/) });
  });

  test('fails with --from-line unless the table is empty, and finds the restated row in the whole file', async () => {
    await site.succeed('ingest so-far.csv --table resumed --from-line 2');
    const line = 'ingest final.csv --table resumed';
    const unchecked = like(/not checked for restated rows.*--from-line/);
    expect(await site.command(`${line} --from-line 3`)).toMatchObject({ code: 1, stderr: unchecked });
    expect(await site.command(line)).toMatchObject({ code: 1, stderr: like(/some may count twice/) });
  });

  test('fails the invoices until the files that it could not check have passed', async () => {
    await site.succeed('ingest first.csv --table unchecked');
    const invoice = 'invoice unchecked usage unchecked-invoices --by customer --month 2026-04 --first';
    await site.command('ingest first.csv --table unchecked --from-line 3');
    const failed = await site.command(invoice);
    expect(failed).toMatchObject({ code: 1, stderr: like(/or was not checked/) });
    await site.succeed('ingest first.csv --table unchecked');
    await site.succeed(/run: tidemark (consumers remove .*)/.exec(failed.stderr)![1]!);
    expect(await site.command(invoice)).toMatchObject({ code: 0, stdout: like(/acme +4 +10\n/) });
  });

  test('fails for a table with rows and without event times, which --replace refuses', async () => {
    const line = 'ingest first.csv --table undated';
    expect(await site.command(line)).toMatchObject({ code: 0, stderr: '' });
    expect(await site.command(line)).toMatchObject({ code: 0, stderr: '' });
    const other = await site.command('ingest may.csv --table undated');
    expect(other).toMatchObject({ code: 1, stderr: like(/not checked for restated rows.*--time/) });
    const stderr = like(/no total by event time.*\nnothing was erased/);
    expect(await site.command(`${line} --replace --yes`)).toMatchObject({ code: 1, stderr });
  });
});

test('imports into a table without totals pass, and its first invoice fails unless counts proved them harmless', async () => {
  site.write('longer.csv', `${FIRST}2026-04-04,acme,5\n`);
  site.write('shorter.csv', FIRST.replace('2026-04-02,acme,3\n', ''));
  const files = {
    later: ['so-far.csv', 'final.csv'],
    monthly: ['final.csv', 'may.csv'],
    growing: ['first.csv', 'first.csv', 'longer.csv'],
    shorter: ['first.csv', 'shorter.csv'],
    // An import that is killed before its check leaves the same as one that skips it.
    killed: ['so-far.csv', 'final.csv --accept overlap', 'final.csv'],
  };
  for (const [table, names] of Object.entries(files))
    for (const name of names)
      expect(await site.command(`ingest ${name} --table ${table}`)).toMatchObject({ code: 0, stderr: '' });
  expect((await site.command('status')).stdout).not.toMatch(/into 0.(later|monthly)/);

  for (const table of Object.keys(files)) site.saveTable(table, COSTS);
  await site.succeed('ingest longer.csv --table growing --wait');
  expect(await site.bill('growing')).toEqual([like(/acme,5,15$/)]);
  expect((await site.command('status')).stdout).toContain('into 0.later may have restated rows');
  const metrics = await fetch(`${site.urls.fold}/metrics`);
  expect(await metrics.text()).toMatch(/^tidemark_fold_totals{stream="0.later".*} 1$/m);

  for (const table of ['killed', 'shorter', 'later'])
    await expect(site.bill(table)).rejects.toThrow(/^restated-rows /m);
  await site.succeed('ingest final.csv --table later --replace --yes');
  expect(await site.bill('later')).toEqual([like(/acme,4,40$/)]);

  await expect(site.bill('monthly')).rejects.toThrow('run: tidemark consumers remove 0.monthly restated-rows');
  await site.succeed('consumers remove 0.monthly restated-rows');
  expect(await site.bill('monthly')).toEqual([like(/acme,4,40$/)]);
});
