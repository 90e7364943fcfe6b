// A business without a mishap: hourly files without ids, optional fields and annual renewals. Its two jobs begin
// without --accept, and keep each entry that a failure prints.
import type { Deployment } from '../testing/deployment.ts';
import { buildServices } from '../testing/service-process.ts';
import { BilledSite, parseLines } from './billed-site.ts';

const COLUMNS = 'customer,time,user,paid,cents,discount,seats';
const TOTAL = {
  where: { paid: 'yes' },
  by: ['customer', 'user', { field: 'time', every: 'day' }],
  sum: ['cents', 'discount'],
  max: ['seats'],
};

const monthOf = (nth: number): string => new Date(Date.UTC(2024, nth)).toISOString().slice(0, 7);

/** The rows of one hour. The last file of a month also has a late row, and a renewal for next year. */
function rowsOf(month: number, hour: number): string[] {
  const time = `${monthOf(month)}-15T0${hour}:30:00Z`;
  const rows = [`acme,${time},u${hour},yes,100,5,3`, `acme,${time},,yes,10,,`, `globex,${time},u1,,1000,,`];
  if (hour < 2) return rows;
  const late = month === 0 ? [] : [`acme,${monthOf(month - 1)}-28T23:00:00Z,u1,yes,1,,`];
  return [...rows, ...late, `globex,${monthOf(month + 12)}-15T00:00:00Z,u1,yes,50000,,`];
}

/** Runs a command with the entries that it has learnt so far. */
class Job {
  failures = 0;
  readonly entries = new Set<string>();

  async run(site: Deployment, ...args: string[]): Promise<string> {
    const accept = (): string[] => (this.entries.size === 0 ? [] : [`--accept=${[...this.entries].join()}`]);
    const first = await site.run(...args, ...accept());
    if (first.code === 0) return first.stdout;
    this.failures++;
    for (const [, list = ''] of first.stderr.matchAll(
      /(?:always accept(?: it without a count, as in)?|always give --accept) ([\w.,]*\w)/g,
    ))
      for (const entry of list.split(',')) this.entries.add(entry);
    const remove = /run: tidemark (consumers remove .*)/.exec(first.stderr)?.[1];
    if (remove !== undefined) await site.tidemark(...remove.split(' '));
    return site.tidemark(...args, ...accept());
  }
}

test('INV-3: each job of a healthy business fails once in a year, and bills every row', async () => {
  await buildServices();
  await using site = new BilledSite(null);
  site.define({ id_field: 'whole-row', totals: { usage: TOTAL } });
  await site.start();
  const imports = new Job();
  const invoices = new Job();
  const billed: number[] = [];
  for (let month = 0; month < 13; month++) {
    for (const hour of [0, 1, 2]) {
      const file = site.write('hour.csv', `${[COLUMNS, ...rowsOf(month, hour)].join('\n')}\n`);
      await imports.run(site, 'ingest', file, '--table=calls', '--numbers=discount,seats', '--strict');
    }
    // The command's clock shows the first day of the next month.
    const clock = `const { now } = Date, by = now() - Date.parse('${monthOf(month + 1)}-01T12:00Z'); Date.now = () => now() - by;`;
    site.set({ NODE_OPTIONS: `--require=${site.write('clock.cjs', clock)}` });
    const options = ['--by=customer', '--distinct=user', '--month=last', '--json', ...(month === 0 ? ['--first'] : [])];
    const rows = parseLines<{ sum: { cents: number } }>(
      await invoices.run(site, 'invoice', 'calls', 'usage', 'invoices', ...options),
    );
    site.set({ NODE_OPTIONS: '' });
    billed.push(rows.reduce((sum, row) => sum + row.sum.cents, 0));
  }
  // The thirteenth month has the first renewal.
  expect(billed).toEqual([330, ...Array<number>(11).fill(331), 50_331]);
  expect([imports.failures, [...imports.entries]]).toEqual([1, ['overlap']]);
  const entries = ['misdated.ahead', 'missing.discount', 'missing.seats', 'unfiltered.paid', 'ungrouped.user'];
  expect([invoices.failures, [...invoices.entries].sort()]).toEqual([1, entries]);
}, 600_000);
