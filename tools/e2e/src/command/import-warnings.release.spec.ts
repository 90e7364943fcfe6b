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

test('a row of sums gets one warning, whose advice leads to the right invoice', async () => {
  const rows = daysOf('04', [1, 2, 3, 4, 5]);
  site.write('summed.csv', `${rows}2026-04-01,acme,$15.00\n`);
  const args = 'summed.csv --table summed';
  const warnings = [like(/^summed.csv:7: warning: .*sum of the rows above.*remove it.*--replace/)];
  for (const options of [' --dry-run', '', ' --replace --yes'])
    expect(await importWarnings(args + options)).toEqual(warnings);
  expect(await importWarnings(`${args} --replace`, 2)).toEqual(warnings);
  site.write('summed.csv', rows);
  expect(await importWarnings(`${args} --replace --yes`)).toEqual([like(/from 6 to 5/)]);
  expect(await site.bill('summed')).toEqual(['2026-04-01/2026-05-01,false,acme,5,15']);
});

test('shifted cells get one warning, whose advice leads to the right invoice', async () => {
  const withCost = (cost: string) => `date,customer,cost,note\n2026-04-01,acme,980,\n2026-04-02,acme,${cost},\n`;
  site.write('shifted.csv', withCost('1,250'));
  const args = 'shifted.csv --table shifted --decimal point';
  const warnings = [like(/^shifted.csv:3: warning: .*5 cells, but line 2 has 4.*quote.*--replace.*then void/)];
  for (const options of [' --dry-run', '', ' --replace --yes'])
    expect(await importWarnings(args + options)).toEqual(warnings);
  expect(await importWarnings(`${args} --replace`, 2)).toEqual(warnings);
  site.write('shifted.csv', withCost('"1,250"'));
  expect(await importWarnings(`${args} --replace --yes`)).toEqual([]);
  expect(await site.bill('shifted')).toEqual(['2026-04-01/2026-05-01,false,acme,2,2230']);
});

test('--replace does not say that its records cannot be corrected', async () => {
  site.write('empty-cost.csv', daysOf('04', [1, 1, 1, 1]) + csvOf('2026-04-05,acme,'));
  const { stderr } = await site.command('ingest empty-cost.csv --table costs --replace --dry-run');
  expect(stderr).toContain('has no amount');
  expect(stderr).not.toContain('cannot be sent again');
});
