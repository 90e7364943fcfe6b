// Imports that succeed, but may lead to a wrong invoice.
import { untilPasses } from '../testing/deployment.ts';
import { buildServices } from '../testing/service-process.ts';
import { COSTS, csvOf, daysOf, VendorSite } from './vendor-site.ts';

jest.setTimeout(300_000);

const like = expect.stringMatching;
const totalBy = (every: string) => ({ by: [{ field: 'date', every }, 'customer'], sum: ['cost'] });

let site: VendorSite;
beforeAll(async () => {
  await buildServices();
  site = await VendorSite.create();
  site.saveTable('hourly', { ...COSTS, totals: { usage: totalBy('hour') } });
  site.saveTable('monthly', { ...COSTS, totals: { usage: totalBy('month') } });
  site.saveTable('both', { ...COSTS, totals: { usage: totalBy('day'), monthly: totalBy('month') } });
  site.saveTable('summed', COSTS);
  site.saveTable('shifted', COSTS);
  await site.start();
});
afterAll(() => site.remove());

async function importWarnings(args: string, code = 0): Promise<string[]> {
  const ended = await site.command(`ingest ${args}`);
  expect(ended).toMatchObject({ code });
  return ended.stderr.split('\n').filter((line) => line.includes('warning: '));
}

test.each(['costs', 'hourly', 'both'])('--replace warns once before the table %s loses a customer', async (table) => {
  site.write('globex.csv', daysOf('04', [5, 5, 5, 5], 'globex'));
  await site.succeed(`ingest final.csv globex.csv --table ${table}`);
  const replace = `--table ${table} --replace`;
  await expect(site.succeed(`ingest discounted.csv globex.csv ${replace}`)).rejects.toThrow(
    /join.*different customers/,
  );
  expect(await importWarnings(`so-far.csv ${replace} --yes`, 1)).toEqual([]);
  const falls = [like(/the count of 2026-04 falls from 8 to 4/)];
  expect(await importWarnings(`discounted.csv ${replace} --dry-run`)).toEqual(falls);
  expect(await importWarnings(`discounted.csv ${replace} --yes`)).toEqual(falls);
  expect(await importWarnings(`final.csv ${replace} --dry-run`)).toEqual([]);
});

test('--replace warns until a total has days', async () => {
  const replace = '--table monthly --replace --yes';
  const noDays = like(/cannot notice a partial export.*--every day/);
  site.write('rolling.csv', daysOf('04', [null, 1, 1, 1]));
  expect(await importWarnings(`so-far.csv ${replace}`)).toEqual([]);
  expect(await importWarnings(`rolling.csv ${replace}`)).toEqual([noDays]);
  expect(await importWarnings(`final.csv ${replace}`)).toEqual([noDays]);
  expect(await importWarnings(`rolling.csv ${replace} --dry-run`)).toEqual([like(/from 4 to 3/), noDays]);
  await site.succeed('table total monthly days --every day --time date');
  await untilPasses(() => site.succeed('query monthly days --wait'));
  expect(await importWarnings(`rolling.csv ${replace}`, 1)).toEqual([]);
  expect(await importWarnings(`discounted.csv ${replace}`)).toEqual([]);
});

test.each([
  ['summed', daysOf('04', [1, 2, 3, 4, 5]), '2026-04-01,acme,$15.00\n', '', /:7: .*sum of the rows above/, '5,15'],
  [
    'shifted',
    csvOf('2026-04-01,acme,980,').replace('cost', 'cost,note'),
    '2026-04-02,acme,1,250,\n',
    '2026-04-02,acme,"1,250",\n',
    /:3: .*5 cells, but line 2 has 4/,
    '2,2230',
  ],
])('a damaged file stays out of the table %s until it is corrected', async (table, rows, wrong, right, why, billed) => {
  const line = `ingest ${table}.csv --table ${table} --decimal point`;
  site.write(`${table}.csv`, rows + wrong);
  for (const options of [' --dry-run', '', ' --replace --yes'])
    expect(await site.command(line + options)).toMatchObject({ code: 1, stderr: like(why) });
  site.write(`${table}.csv`, rows + right);
  expect(await site.command(line)).toMatchObject({ code: 0, stdout: like(/duplicates +0/) });
  expect(await site.bill(table)).toEqual([`2026-04-01/2026-05-01,false,acme,${billed}`]);
});

test('--replace does not say that its records cannot be corrected', async () => {
  site.write('empty-cost.csv', daysOf('04', [1, 1, 1, 1]) + csvOf('2026-04-05,acme,'));
  const { stderr } = await site.command('ingest empty-cost.csv --table costs --replace --dry-run');
  expect(stderr).toContain('has no amount');
  expect(stderr).not.toContain('cannot be sent again');
});
