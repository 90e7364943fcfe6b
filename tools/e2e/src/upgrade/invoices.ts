/** Builds take turns on one folder of invoices. */
import { globSync, readFileSync } from 'node:fs';
import type { CallsSite } from '../partitions/job.ts';

const TABLE = {
  schema: { type: 'object', properties: { seconds: { type: 'number' } } },
  sender: { format: 'json' },
  totals: { usage: { by: ['customer', { field: 'time', every: 'day' }], sum: ['seconds'] } },
};
/** What `sendFlaws` causes. */
const CAUSES = ['misdated', 'missing', 'rejects', 'undated', 'ungrouped'];
const ACCEPT_ONE_OF_EACH = `--accept=${CAUSES.map((cause) => `${cause}=1`).join()}`;

/** The site's build begins the folder. Each further build continues it, and keeps what was accepted before. */
export async function takeTurnsOnInvoices(site: CallsSite, second: string, third: string = site.build): Promise<void> {
  site.writeTable(TABLE);
  await site.start();
  await sendCall(site, '2026-01-10', 100);
  await sendFlaws(site, '2026-01');
  await expectOneOfEachCause(site, '2026-01', '--first');
  const january = await bill(site, '2026-01', '--first', ACCEPT_ONE_OF_EACH);
  expect(january).toEqual(['2026-01 acme 2 100', '2026-01 null 1 7']);
  const begun = readInvoices(site);

  await site.switchTo(second);
  expect(await bill(site, '2026-01')).toEqual(january);
  await sendCall(site, '2026-01-11', 1);
  await sendCall(site, '2026-02-10', 200);
  expect(await bill(site, '2026-02')).toEqual(['2026-02 acme 1 200', 'late 2026-01 acme 1 1']);
  // The accepted flaws excuse no new ones.
  await sendCall(site, '2026-03-10', 300);
  await sendFlaws(site, '2026-03');
  await expectOneOfEachCause(site, '2026-03');
  const march = await bill(site, '2026-03', ACCEPT_ONE_OF_EACH);
  expect(march).toEqual(['2026-03 acme 2 300', '2026-03 null 1 7']);
  const continued = readInvoices(site);

  await site.switchTo(third);
  expect(await bill(site, '2026-03')).toEqual(march);
  await sendCall(site, '2026-02-11', 2);
  await sendCall(site, '2026-04-10', 400);
  expect(await bill(site, '2026-04')).toEqual(['2026-04 acme 1 400', 'late 2026-02 acme 1 2']);
  await sendCall(site, '2026-05-10', 500);
  await sendFlaws(site, '2026-05');
  await expectOneOfEachCause(site, '2026-05');
  expect(readInvoices(site)).toEqual([...begun, ...continued.slice(1), expect.any(String)]);
}

async function sendCall(site: CallsSite, day: string, seconds: number): Promise<void> {
  const call = { event_id: day, customer: 'acme', time: `${day}T12:00:00Z`, seconds };
  expect(await site.send([call])).toMatchObject({ succeeded: 1 });
}

async function sendFlaws(site: CallsSite, month: string): Promise<void> {
  const flaws = {
    misdated: { time: '1970-01-01T00:00:00Z' },
    missing: { seconds: undefined },
    rejects: { seconds: 'seven' },
    undated: { time: 'yesterday' },
    ungrouped: { customer: undefined },
  };
  const call = { customer: 'acme', time: `${month}-20T12:00:00Z`, seconds: 7 };
  for (const [cause, flaw] of Object.entries(flaws))
    await site.post('ingest', '/v1/in/0/calls', { body: { event_id: `${month}-${cause}`, ...call, ...flaw } });
}

const invoiceArgs = (month: string): string[] =>
  `invoice calls usage invoices --by customer --month ${month}`.split(' ');

async function expectOneOfEachCause(site: CallsSite, month: string, ...flags: string[]): Promise<void> {
  const { code, stdout, stderr } = await site.run(...invoiceArgs(month), ...flags);
  const option = /may be wrong: .*--accept (\S+)/.exec(stderr)?.[1] ?? '';
  // The builds differ in the causes for which they name the field, as in ungrouped.customer=1.
  const suggested = option.replaceAll(/\.\w+/g, '').split(',').toSorted();
  expect({ code, stdout, stderr, suggested }).toMatchObject({
    code: 1,
    stdout: '',
    suggested: CAUSES.map((cause) => `${cause}=1`),
  });
}

/** Returns each row as its month, customer, count and seconds, in the order of these texts. */
async function bill(site: CallsSite, month: string, ...flags: string[]): Promise<string[]> {
  const printed = await site.tidemark(...invoiceArgs(month), '--json', ...flags);
  const describe = (line: string) => {
    const { adjustment, period, customer, count, sum } = JSON.parse(line);
    return `${adjustment ? 'late ' : ''}${period.slice(0, 7)} ${customer} ${count} ${sum.seconds}`;
  };
  return printed.trim().split('\n').map(describe).toSorted();
}

function readInvoices(site: CallsSite): string[] {
  const files = globSync('invoices/*.json', { cwd: site.folder }).toSorted();
  return files.map((file) => readFileSync(site.path(file), 'utf8'));
}
