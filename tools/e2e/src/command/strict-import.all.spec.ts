import { buildServices } from '../testing/service-process.ts';
import { COSTS, csvOf, daysOf, VendorSite } from './vendor-site.ts';

jest.setTimeout(300_000);

const GOOD = daysOf('04', [1, 2, 3, 4, 5]);
const FLAWED = {
  'shifted cells': 'date,customer,cost,note\n2026-04-01,acme,980,\n2026-04-02,acme,1,250,\n',
  'a record above the header': `2026-04-06,acme,6\n${GOOD}`,
  'a row of sums': `${GOOD}2026-04-01,acme,15\n`,
  'a failing amount': `${GOOD}2026-04-06,acme,12 GB\n`,
  'an impossible date': `${GOOD}2026-04-31,acme,1\n`,
};

let site: VendorSite;
beforeAll(async () => {
  await buildServices();
  site = await VendorSite.create();
  site.saveTable('replaced', COSTS);
  site.saveTable('calls', { ...COSTS, id_field: 'id' });
  await site.start();
});
afterAll(() => site.remove());

test('--strict stores none of the files if one has a failing record or a warning', async () => {
  for (const [flaw, text] of Object.entries(FLAWED)) {
    site.write('flawed.csv', text);
    const { code, stderr } = await site.command('ingest may.csv flawed.csv --table costs --strict');
    expect([flaw, code, stderr]).toEqual([flaw, 1, expect.stringMatching(/flawed.csv:\d[^]*none of the files was/)]);
  }
  site.write('good.csv', GOOD);
  await site.succeed('ingest good.csv --table costs --strict');
  expect(await site.sum('costs')).toBe('5,15');
});

test('--strict fails a dry run for a warning, and keeps --replace from erasing', async () => {
  await site.succeed('ingest final.csv --table replaced');
  site.write('flawed.csv', FLAWED['a row of sums']);
  for (const options of ['--dry-run', '--replace --dry-run', '--replace --yes'])
    expect(await site.command(`ingest flawed.csv --table replaced --strict ${options}`)).toMatchObject({ code: 1 });
  expect(await site.sum('replaced')).toBe('4,40');

  // A falling count and a missing amount are warnings about totals.
  site.write('fewer.csv', csvOf('2026-04-01,acme,7', '2026-04-04,acme,'));
  const { code, stderr } = await site.command('ingest fewer.csv --table replaced --strict --replace --yes');
  expect([code, stderr]).toEqual([0, expect.stringMatching(/has no amount[^]*falls from 4 to 2/)]);
  // The last column counts the missing amounts.
  expect(await site.sum('replaced')).toBe('2,7,1');
});

test('--strict finds a reused id within the files, but one of the table only during the import', async () => {
  const write = (...rows: string[]) => site.write('calls.csv', ['id,date,customer,cost', ...rows].join('\n'));
  const run = () => site.command('ingest calls.csv --table calls --strict');
  write('a,2026-04-01,acme,100', 'a,2026-04-01,acme,200');
  expect(await run()).toMatchObject({ code: 1 });
  write('a,2026-04-01,acme,1');
  expect(await run()).toMatchObject({ code: 0 });
  write('a,2026-04-01,acme,10', 'b,2026-04-01,acme,2');
  expect(await run()).toMatchObject({ code: 1, stderr: expect.stringContaining('a different record in the table') });
  expect(await site.sum('calls')).toBe('2,3');
});

test('--strict refuses a pipe', async () => {
  const { code, stderr } = await site.command('ingest - --table costs --strict');
  expect([code, stderr]).toEqual([2, expect.stringContaining('save it as a file')]);
});
