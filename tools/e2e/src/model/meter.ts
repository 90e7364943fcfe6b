// The table `meter` of the billing sequences: its file, its sender, and the operator who runs its invoices.
import { strict as assert } from 'node:assert';
import { findRejectsCommand } from '../testing/advice.ts';
import { type Deployment, untilPasses } from '../testing/deployment.ts';
import { same } from './check.ts';
import * as rules from './ledger.ts';
import type { Flaw, UsageLedger, Row, Usage } from './ledger.ts';
import type { Meter, Model } from './model.ts';

const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown };

const DAYS = ['01T00:00:00', '15T12:00:00', '28T23:59:59'];
const FIRST_YEAR = 2015;
const monthOf = (period: number): string => new Date(Date.UTC(FIRST_YEAR, period)).toISOString().slice(0, 7);
const periodOf = (date: string): number => (Number(date.slice(0, 4)) - FIRST_YEAR) * 12 + Number(date.slice(5, 7)) - 1;
const timeOf = ({ period, digit }: Pick<Usage, 'period' | 'digit'>): string => `${monthOf(period)}-${DAYS[digit % 3]}`;

/** How each flaw changes a record. A reused id is already in the ledger, and so is a missing customer. */
const FLAWED_FIELDS: Record<Flaw, object> = {
  'reused id': {},
  'no customer': {},
  'amount as text': { amount: '300' },
  'no amount': { amount: undefined },
  'unreadable time': { time: 'yesterday' },
  'unset clock': { time: '1970-01-01T00:00:07Z' },
  'next year': { time: new Date(Date.now() + 300 * 86_400_000).toISOString() },
  'no seats': { seats: undefined },
  'renamed field': { billable: undefined, is_billable: true },
};

export function writeMeter({ isSender, groups, charts, voids, isSplit }: Meter, site: Deployment): void {
  const usage = {
    where: { billable: true },
    by: [...groups, { field: 'time', every: 'day' }],
    sum: ['amount'],
    max: ['seats'],
  };
  const chartTotals = Array.from({ length: charts }, (_, at) => [`chart${at}`, { by: ['model'] }]);
  const entries = voids.map(({ where, arrivedTo }) => ({
    where,
    arrived_to: arrivedTo,
    reason: 'sent by mistake',
  }));
  site.write('tables/0/tables/meter.json', {
    ...(isSender ? { sender: { format: 'json' } } : { id_field: 'event_id', require_id: true }),
    ...(isSplit && { partitions: 2 }),
    ...(entries.length > 0 && { void: entries }),
    schema: { properties: { amount: { type: 'number' } } },
    revision: 1 + charts + voids.length,
    totals: { usage, ...Object.fromEntries(chartTotals) },
  });
}

/** Writes the file, and waits until the fold-worker has begun to apply it. The table must have a record. */
export async function reviseMeter(meter: Meter, site: Deployment): Promise<void> {
  writeMeter(meter, site);
  await untilPasses(async () => {
    const route = '/v1/streams/0.meter/watermark';
    const { revisions, build } = await site.get<{ revisions: Record<string, number>; build: object | null }>(
      'fold-worker',
      route,
    );
    assert.ok(
      build !== null || revisions['(totals)'] === 1 + meter.charts + meter.voids.length,
      'the file is not read',
    );
  });
}

/** Posts one batch, and like most senders reads only the status. A retry may be stamped with a later time. */
export async function send(
  { meter }: Model,
  site: Deployment,
  records: readonly Usage[],
  { isStampedLater = false } = {},
): Promise<void> {
  if (records.length === 0) return;
  const body = records.map(({ id, digit, customer, period, isBillable, flaw }) => ({
    event_id: id,
    request: digit,
    customer: customer ?? undefined,
    model: modelOf(digit),
    time: `${timeOf({ period, digit })}${isStampedLater ? '.500' : ''}Z`,
    seats: 1,
    billable: isBillable,
    amount: rawJSON(`1e${digit}`),
    ...(flaw !== null && FLAWED_FIELDS[flaw]),
  }));
  await site.post('ingest', meter.isSender ? '/v1/in/0/meter' : '/v1/ingest?table=meter', { body });
}

const modelOf = (digit: number): string => (digit % 2 === 0 ? 'small' : 'large');

/** A sound record without an id or an amount, for the customer, the model and the time of another. */
export const buildFreeRecord = (like: Usage): object => ({
  customer: like.customer,
  model: modelOf(like.digit),
  time: `${timeOf(like)}Z`,
  billable: true,
  amount: 0,
  seats: 1,
});

/** Waits until what was sent is stored and folded. */
export async function settle(_model: Model, site: Deployment): Promise<void> {
  await untilPasses(async () => {
    same((await site.get<{ pending: number }>('relay', '/v1/intake?wait=5')).pending, 0, 'queued events');
    await site.get('fold-worker', '/v1/streams/0.meter/watermark?min_seq=head&wait=5');
  });
}

/**
 * Bills the next period, and checks the rules of the ledger. After a failure it recovers the rejects, except in every
 * third period, and gives the `--accept` that the message suggests, whatever that names. Returns whether it had to.
 */
export async function bill(model: Model, site: Deployment): Promise<boolean> {
  const { ledger, meter } = model;
  const declared = ledger.hasFreeTier ? 'ungrouped.customer' : null;
  const first = await runInvoice(ledger, site, declared);
  let saved = first;
  let recovered: Usage[] = [];
  if (first.code !== 0) {
    let suggested = readSuggestion(first);
    assert.ok(rules.findMishaps(ledger).length > 0, `a period without a mishap needs --accept:\n${first.stderr}`);
    same(first.stdout, '', 'the rows of an invoice that failed');
    const counted = [...suggested.matchAll(/=(\d+)/g)].reduce((sum, [, count]) => sum + Number(count), 0);
    const mishaps = rules.findMishaps(ledger).join('\n');
    assert.ok(counted >= rules.countTroubles(ledger), `the failure hides some of these:\n${mishaps}\n${first.stderr}`);

    const command = findRejectsCommand(first.stderr);
    if (command !== null && rules.currentPeriod(ledger) % 3 !== 1) {
      recovered = rules.findRecoverable(ledger);
      await recoverRejects(ledger, site, command);
      suggested = readSuggestion(await runInvoice(ledger, site, declared));
    } else for (const record of rules.findRecoverable(ledger)) record.isDismissed = true;

    rules.acceptFailure(ledger);
    saved = await runInvoice(ledger, site, suggested);
    same(saved.code, 0, `the exit code with the suggested --accept:\n${saved.stderr}`);
  }
  const errors = rules.addInvoice(ledger, parseRows(saved.stdout), recovered);
  assert.ok(errors.length === 0, `${errors.join('\n')}\n${saved.stderr}`);
  meter.invoices[first.code === 0 ? 'passed' : 'accepted']++;
  return first.code !== 0;
}

function readSuggestion({ code, stderr }: { code: number; stderr: string }): string {
  const suggested = [...stderr.matchAll(/ give --accept[ =]'?([^\s']+)/g)].at(-1)?.[1];
  assert.ok(code === 1 && suggested !== undefined, `the invoice cannot be accepted:\n${stderr}`);
  return suggested;
}

/** Imports what the command prints, without a review. Only the records that the schema would refuse are left out. */
async function recoverRejects({ records }: UsageLedger, site: Deployment, command: readonly string[]): Promise<void> {
  const { code, stdout: printed, stderr } = await site.run(...command);
  assert.ok(
    code === 0 || /^left out \d+ rejects? of refused requests.*\nthe others were printed/m.test(stderr),
    stderr,
  );
  const lines = printed.split('\n').filter((line) => line !== '' && typeof JSON.parse(line).amount !== 'string');
  const dismissed = lines.filter((line) => records[JSON.parse(line).request]?.isDismissed);
  same(dismissed, [], 'the printed rejects that an earlier invoice has accepted');
  if (lines.length === 0) return;
  site.write('recovered.ndjson', lines.join('\n'));
  await site.tidemark('ingest', 'recovered.ndjson', '--table', 'meter');
}

export function runInvoice(
  ledger: UsageLedger,
  site: Deployment,
  accept: string | null,
): ReturnType<Deployment['run']> {
  const { filter, closedBefore } = ledger;
  const period = rules.currentPeriod(ledger);
  const args = ['invoice', 'meter', 'usage', 'invoices', '--by=customer', `--month=${monthOf(period)}`, '--csv'];
  if (period === 0) args.push('--first');
  if (filter !== null) args.push(`--where=${JSON.stringify({ customer: filter })}`);
  if (closedBefore > 0) args.push(`--close-before=${monthOf(closedBefore)}-01`);
  if (accept !== null) args.push(`--accept=${accept}`);
  site.steps.push(`tidemark ${args.map((arg) => (arg.includes('"') ? `'${arg}'` : arg)).join(' ')}`);
  return site.run(...args);
}

function parseRows(csv: string): Row[] {
  const [, ...lines] = csv.trim().split(/\r?\n/);
  return lines.map((line) => {
    const [period = '', , customer, , amount = ''] = line.split(',');
    return { period: periodOf(period), customer: customer || null, amount: BigInt(amount) };
  });
}
