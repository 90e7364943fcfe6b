import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { createStore, settingsOf } from '../testing/stores.ts';
import { BilledSite, centsOf, parseLines } from './billed-site.ts';
import { CHANGE_REPAIRS } from './change-repairs.ts';
import { INPUT_REPAIRS } from './input-repairs.ts';
import { FEBRUARY, JANUARY, MARCH, type Repair, REPAIRS } from './repairs.ts';

type Row = BilledSite['billed'][number];

const ROWS = [...REPAIRS, ...CHANGE_REPAIRS, ...INPUT_REPAIRS.flatMap(onEveryStack)];
const SAVED = { code: 0, stdout: expect.any(String), stderr: expect.stringContaining('saved as') };

let servers: Servers;

jest.setTimeout(300_000);
beforeAll(async () => {
  await buildServices();
  servers = await startServers();
});
afterAll(() => servers.stop());

/** An invoice takes only one `--accept`, so these entries join those of the job. */
function withAccepted(options: readonly string[], entries: string): string[] {
  const own = options.find((option) => option.startsWith('--accept='));
  return [...options.filter((option) => option !== own), own ? `${own},${entries}` : `--accept=${entries}`];
}

// The rows run concurrently, because retention waits a minute before its first deletion.
test.concurrent.each(ROWS.map((repair) => [repair.title, repair] as const))(
  'INV-3: the advice for %s ends with right invoices',
  async (_title, repair) => {
    const { store = 'sqlite', cause, message, early = [], options = [], accept, latest, ofOtherTotals = [] } = repair;
    await using site = new BilledSite(servers);
    site.set({ ...settingsOf(store, servers), TIDEMARK_NATS_PREFIX: `advice${ROWS.indexOf(repair)}` });
    await createStore(site, store);
    site.define(repair.isSplit ? { partitions: 2 } : {});
    await repair.prepare?.(site);
    await site.start();
    await site.send(JANUARY, FEBRUARY, ...early);
    expect(await (repair.begin?.(site) ?? site.bill(1, ['--first']))).toEqual(SAVED);

    const output = await repair.damage(site);
    let advice = typeof output === 'string' ? output : '';
    if (cause !== null) {
      const failed = await site.bill(2, repair.failingOptions);
      const stderr = expect.stringMatching(new RegExp(`--accept (\\S+,)?${cause}[=.]`));
      expect(failed).toEqual({ code: 1, stdout: '', stderr });
      advice += failed.stderr;
    }
    if (message) expect(advice).toMatch(message);

    await repair.follow?.(site);
    await site.send(MARCH);
    const february = await site.bill(2, accept ? withAccepted(options, accept) : options);
    expect(february).toEqual(SAVED);
    expect(await site.bill(3, options)).toEqual(SAVED);

    const calls = [JANUARY, FEBRUARY, MARCH, ...repair.usage];
    const due = [...calls, ...ofOtherTotals].map(({ customer, cents }) => ({ customer, count: 1, sum: { cents } }));
    expect(addUp(site.billed)).toEqual(addUp(due));
    if (latest) expect(parseLines(february.stdout)).toMatchObject([{ latest }]);
    // An amount outside the three months would be billed by a later invoice, or by another total.
    const whole = await site.tidemark('query', 'calls', 'usage', '--json');
    expect(centsOf(JSON.parse(whole).sum)).toBe(calls.reduce((sum, { cents }) => sum + cents, 0));
  },
);

function onEveryStack(repair: Repair): Repair[] {
  const { title } = repair;
  const stores = (['sqlite', 'postgres', 'dynamodb'] as const).map((store) => ({
    ...repair,
    title: `${title} (${store})`,
    store,
  }));
  return [...stores, { ...repair, title: `${title} (split)`, isSplit: true }];
}

function addUp(rows: readonly Row[]): Record<string, { count: number; cents: number }> {
  const sums: Record<string, { count: number; cents: number }> = {};
  for (const { customer, count, sum } of rows) {
    const earlier = sums[customer] ?? { count: 0, cents: 0 };
    sums[customer] = { count: earlier.count + count, cents: earlier.cents + centsOf(sum) };
  }
  return sums;
}
