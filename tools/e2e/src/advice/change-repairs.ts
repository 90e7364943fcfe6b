// The repairs after a change of what is billed: the zone, an amount, the rows, the folder or the types of events.
import { strict as assert } from 'node:assert';
import { rmSync } from 'node:fs';
import { type BilledSite, type BilledCall, parseLines, USAGE } from './billed-site.ts';
import { call, type Repair, usageIn } from './repairs.ts';

const LATE = call('late', 1, 1000);
const FAX = call('fax', 2, 10_000, { type: 'fax' });
const BOTH_OPTIONAL = '--accept=missing.cents,missing.net';
const MOVE = ['invoices.md', '**Charge only the difference from what you have charged.**'] as const;

/** September is closed, and the event at `time` lies between its end in UTC and in the new zone. */
function rezoned(zone: string, time: string, fix: 'charge' | 'credit'): Repair {
  const september = call('september', 1, 10_000, { time: '2024-09-10' });
  const atBound = call('at-bound', 1, 1000, { time });
  return {
    title: `a change to ${zone} after a period was closed`,
    cause: 'changed',
    message: new RegExp(`the closed period was billed until .*: ${fix} them by hand`),
    manual: ['invoices.md', 'Charge or credit those that the invoice would count, and accept the cause'],
    early: [september, atBound],
    async begin(site) {
      await site.invoice('usage', site.invoices, '--month=2024-09', '--first');
      return site.invoice('usage', site.invoices, '--from=2024-10-01', '--to=2025-02-01', '--close-before=2024-10-01');
    },
    damage: (site) => site.redefine({ totals: { usage: usageIn(zone) } }),
    async follow(site) {
      const { stderr } = await site.bill(2);
      const bounds = /billed until (\S+), .* begins at (\S+),/.exec(stderr)?.slice(1) ?? [];
      const [from, to] = bounds.sort((a, b) => Date.parse(a) - Date.parse(b));
      const where = JSON.stringify({ time: { from, to } });
      const listed = parseLines<BilledCall>(
        await site.tidemark('documents', '0.calls', '--records', `--where=${where}`),
      );
      const rows = listed.map(({ customer, cents }) => ({ customer, count: 1, sum: { cents } }));
      if (fix === 'charge') site.billed.push(...rows);
      else site.credit(rows);
    },
    accept: 'changed=2',
    usage: [september, atBound],
  };
}

/** `sum` has the total's amounts after the sender has renamed `cents` to `net`. */
function renamed(title: string, sum: readonly string[]): Repair {
  return {
    title,
    cause: 'changed',
    message: /1 late event would be billed without an amount .* follow "Move to a new folder"/,
    manual: ['invoices.md', 'first let the total sum both fields'],
    async damage(site) {
      await site.redefine({ totals: { usage: { ...USAGE, sum } } });
      await site.send({ ...LATE, cents: undefined, net: LATE.cents });
    },
    failingOptions: [BOTH_OPTIONAL],
    async follow(site) {
      await site.redefine({ totals: { usage: { ...USAGE, sum: ['cents', 'net'] } } });
      await moveToNewFolder(site, '--first', '--from=2025-01-01', '--to=2025-02-01', BOTH_OPTIONAL);
    },
    options: [BOTH_OPTIONAL],
    usage: [LATE],
  };
}

export const CHANGE_REPAIRS: readonly Repair[] = [
  rezoned('America/New_York', '2024-10-01T02:00:00Z', 'charge'),
  // In February, London has the offset of UTC.
  rezoned('Europe/London', '2024-09-30T23:30:00Z', 'credit'),
  renamed('a renamed amount', ['cents', 'net']),
  renamed('a renamed amount whose old name the total has dropped', ['net']),
  {
    title: 'another --by',
    cause: null,
    manual: MOVE,
    async damage(site) {
      await site.redefine({ totals: { usage: { ...USAGE, by: [...USAGE.by, 'plan'] } } });
      await site.send({ ...LATE, plan: 'pro' });
      site.by = 'customer,plan';
    },
    async follow(site) {
      const { stderr } = await site.bill(2);
      const [, options] = /begin it with (--first --from \S+ --to \S+),/.exec(stderr) ?? [];
      assert.ok(options, stderr);
      await moveToNewFolder(site, ...options.split(' '), '--accept=ungrouped.plan');
    },
    options: ['--accept=ungrouped.plan'],
    usage: [LATE],
  },
  {
    title: 'a lost folder',
    cause: null,
    message: /if the folder is lost, follow "Move to a new folder"/,
    manual: MOVE,
    async damage(site) {
      rmSync(site.path('invoices'), { recursive: true });
      await site.send(LATE);
      return (await site.bill(2)).stderr;
    },
    follow: (site) => moveToNewFolder(site, '--first', '--from=2025-01-01', '--to=2025-02-01'),
    usage: [LATE],
  },
  {
    title: 'a restored folder that lacks a charged invoice',
    cause: null,
    message: /would leave a gap. If you have charged for that time, .* charge only the difference[^]*--month 2025-02/,
    async damage(site) {
      expect(await site.bill(2)).toMatchObject({ code: 0 });
      rmSync(site.path('invoices/000002.json'));
      await site.send(LATE);
      return (await site.bill(3)).stderr;
    },
    follow: async (site) => site.credit(site.billed.slice(1)),
    usage: [LATE],
  },
  {
    title: 'a type of event that becomes billable',
    cause: 'changed',
    message: /restore the "where", and give them a total and a folder of their own; .* their late events unbilled/,
    manual: ['totals.md', 'give it a total and a folder of its own'],
    prepare: (site) => site.define({ totals: { usage: { ...USAGE, where: { type: [null] } } } }),
    early: [call('free', 1, 100_000, { type: 'fax' })],
    async damage(site) {
      await site.send(LATE, FAX);
      await site.redefine({ totals: { usage: { ...USAGE, where: { type: [null, 'fax'] } } } });
    },
    async follow(site) {
      const usage = { ...USAGE, where: { type: [null] } };
      await site.redefine({ totals: { usage, faxes: { ...USAGE, where: { type: 'fax' } } } });
      const options = ['--month=2025-02', '--first', '--accept=unfiltered.type'];
      expect(await site.invoice('faxes', 'fax-invoices', ...options)).toMatchObject({ code: 0 });
    },
    usage: [LATE],
    ofOtherTotals: [FAX],
  },
];

async function moveToNewFolder(site: BilledSite, ...options: string[]): Promise<void> {
  site.credit(site.billed);
  site.invoices = 'new-invoices';
  expect(await site.invoice('usage', site.invoices, ...options)).toMatchObject({ code: 0 });
}
