// The rule of `query --strict`: it fails exactly if an event that concerns the invoice is not counted.
import type { Deployment } from '../testing/deployment.ts';
import { same } from './check.ts';
import { type Invoice, type Model, type Stray, causesOf, countedSales, isRevenueOutdated, totalOf } from './model.ts';

export const CALLS = {
  sender: { format: 'json' },
  schema: { properties: { amount: { type: 'number' } } },
  totals: { usage: { by: ['customer', { field: 'time', every: 'day' }, { every: 'day' }], sum: ['amount'] } },
};

/** Postgres refuses the NUL, and DynamoDB the size. */
const FLAWS: Record<Stray['cause'], (model: Model) => object> = {
  rejects: () => ({ amount: 'many' }),
  undated: () => ({ time: '16/03/2021' }),
  'dead-letters': ({ stores, serial }) =>
    stores.at(-1) === 'postgres' ? { event_id: `${serial}\0` } : { note: 'x'.repeat(420_000) },
};

const RANGES: Record<Invoice['arrivals'], string[][]> = {
  earlier: [['--from=2021-01-01', '--arrived-to=2022-01-01']],
  now: [['--from=2021-01-01'], ['--from=2200-01-01', '--arrived-from=2021-01-01']],
  later: [['--from=2200-01-01'], ['--from=2021-01-01', '--arrived-from=2200-01-01']],
};

/** Sometimes sends a flawed event, and checks an invoice without waiting for it. */
export async function sendStray(model: Model, site: Deployment, pick: <T>(options: readonly T[]) => T): Promise<void> {
  const hasLetters = model.stores.at(-1) !== 'sqlite';
  const cause = pick([null, 'rejects', 'undated', hasLetters ? 'dead-letters' : null] as const);
  if (cause === null) return;
  const customer = pick(['c1', 'c2', cause === 'undated' ? 'c1' : null]);
  const body = { event_id: `s${model.serial}`, customer, time: '2021-03-16', amount: 1, ...FLAWS[cause](model) };
  await site.post('ingest', '/v1/in/0/calls', { body });
  site.steps.push(site.steps.pop()!.replace(/x{1000,}/, "'$(printf %420000s | tr ' ' x)'"));
  model.strays.push({ cause, customer });
  await checkInvoice(model, site, { customer: pick(['c1', null]), arrivals: pick(['now', 'now', 'earlier', 'later']) });
  if (cause !== 'dead-letters') return;
  // A move refuses to leave dead letters behind.
  await site.tidemark('dlq', 'drop', String(JSON.parse(await site.tidemark('dlq', 'list', '--json')).id));
  model.strays.pop();
  model.hasDroppedLetter = true;
}

/** For the end of a sequence. It then erases the strays, of which `doctor` would warn. */
export async function checkInvoices(model: Model, site: Deployment): Promise<void> {
  for (const arrivals of ['earlier', 'now', 'later'] as const)
    await checkInvoice(model, site, { customer: 'c1', arrivals });
  const rows = totalOf(model);
  const warns = isRevenueOutdated(model) || (rows.length === 0 && countedSales(model).length > 0);
  const accept = model.restores > 0 ? [`--accept=restores=${model.restores}`] : [];
  const command = ['query', 'sales', 'revenue', '--by=customer', '--strict', '--json', ...accept];
  const { code, stdout, stderr } = await site.run(...command);
  const lines = rows.map((row) => `${JSON.stringify(row)}\n`);
  same([code, stdout], [warns ? 1 : 0, lines.join('')], `the invoice of the sales: ${stderr}`);
  if (model.strays.splice(0).length > 0) await site.tidemark('erase', 'calls', '--yes');
}

async function checkInvoice(model: Model, site: Deployment, invoice: Invoice): Promise<void> {
  const ranges = RANGES[invoice.arrivals];
  const whose = invoice.customer === null ? '--by=customer' : `--where={"customer":"${invoice.customer}"}`;
  const command = ['query', 'calls', 'usage', whose, ...ranges[model.serial % ranges.length]!, '--wait', '--strict'];
  const { code, stderr } = await site.run(...command);
  const causes = causesOf(model, invoice);
  const named = /--accept (\S+)/.exec(stderr)?.[1]?.split(',') ?? [];
  same([code, named.sort()], [causes.length > 0 ? 1 : 0, causes], `tidemark ${command.join(' ')}: ${stderr}`);
}
