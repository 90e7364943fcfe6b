// Exports that restate their rows: the warning of a plain import, and --replace.
import { buildServices } from '../testing/service-process.ts';
import { billAroundKill } from './disturbed-replace.ts';
import { billRestatedExports, COSTS, csvOf, daysOf, VendorSite } from './vendor-site.ts';

jest.setTimeout(300_000);

const like = expect.stringMatching;
const FIRST = csvOf('2026-04-01,acme,1', '2026-04-01,acme,2', '2026-04-02,acme,3', '2026-04-03,acme,4');

let site: VendorSite;
beforeAll(async () => {
  await buildServices();
  site = await VendorSite.create();
  site.saveTable('kept', COSTS);
  site.saveTable('halves', { ...COSTS, partitions: 2 });
  await site.start();
});
afterAll(() => site.remove());

test('--replace bills the latest exports', () => billRestatedExports(site, 'costs'));

test('--replace erases nothing if it refuses, or in a dry run', async () => {
  site.write('empty.csv', csvOf());
  site.write('rolling.csv', csvOf('2026-04-30,acme,1', '2026-05-29,acme,1'));
  site.write('older.csv', daysOf('04', [10, 10]));
  site.write('day-1.csv', csvOf('2026-04-01,acme,1'));
  site.write('day-3.csv', csvOf('2026-04-03,acme,1'));
  site.write('gap.csv', csvOf('2026-04-01,acme,1', '2026-04-03,acme,1'));
  site.write('words.csv', `${FIRST}2026-04-04,acme,12 GB\n`);
  site.write('commas.csv', `${FIRST}2026-04-04,acme,"1,50"\n`);
  site.write('undated.csv', `${FIRST}soon,acme,1\n`);
  await site.succeed('ingest so-far.csv --table kept');
  const cases: [string, number, RegExp][] = [
    ['may.csv --yes', 1, /has events in 2026-04, but the files have none.*tidemark erase 0.kept/],
    ['rolling.csv --yes', 1, /has events on 2026-04-01, but the files cover only a part of that month/],
    ['older.csv --yes', 1, /has events on 2026-04-03.*complete export.*missing days for good.*tidemark erase 0.kept/],
    ['day-1.csv day-3.csv --yes', 1, /has events on 2026-04-02.*: give one complete export of every month;/],
    ['gap.csv', 2, /^warning: this erases 1 event of 1 day .*\(2026-04-02\)/],
    ['words.csv --yes', 1, /:6: .*"12 GB".*\n.*1 record cannot be imported/],
    ['commas.csv --yes', 1, /:6: .*--decimal comma/],
    ['undated.csv --yes', 1, /:6: .*"soon"/],
    ['empty.csv --yes', 1, /no records/],
    ['so-far.csv final.csv --yes', 1, /times of so-far.csv and final.csv overlap/],
    ['- --yes', 2, /cannot read stdin twice/],
    ['final.csv --from-line 3 --yes', 2, /leave out --from-line/],
    [`final.csv --ingest ${site.urls.ingest} --yes`, 2, /all of --ingest, --relay and --fold/],
    ['final.csv', 2, /add --yes/],
    ['final.csv --dry-run --yes', 0, /^dry run/],
  ];
  for (const [args, code, why] of cases) {
    const ended = await site.command(`ingest ${args} --table kept --replace`);
    expect(ended).toMatchObject({ code, stderr: like(why) });
    expect(ended.stderr).toContain('nothing was erased');
  }
  expect(await site.sum('kept')).toBe('3,24');
});

test('INV-3: a replacement fails the invoices of a split table until it has succeeded', () =>
  billAroundKill(site, 'halves'));
