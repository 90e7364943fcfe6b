import { field, withZoneRules } from '@tidemark/fold/testing';
import { rawJSON } from '../kit/terminal.ts';
import { BillingSite, period, usageTotal } from '../testing/billing-site.ts';
import { pastedArgs, type Printed } from '../testing/printed.ts';

let site: BillingSite;
beforeEach(() => {
  site = new BillingSite();
});
afterEach(() => site.remove());

const time = '2025-01-10';
const SAVED = { code: 0 };
const acceptOf = ({ stderr }: Printed) => /give --accept (\S+)/.exec(stderr)?.[1];

async function list({ stderr }: Printed, cause: string): Promise<Printed & { ids: string }> {
  site.serveLog();
  const listed = await site.run(pastedArgs(stderr.slice(stderr.indexOf(`\n${cause} `))));
  return { ...listed, ids: String(listed.stdout.match(/(?<="id":")[^"]+/g)) };
}

test("INV-3: the total's where leaves an event out in silence only if one of its values rules it out", async () => {
  await site.define([usageTotal({ where: '{"type":"call","status":"ok","billable":"t"}' })]);
  const events = [
    { id: 'billed' },
    { id: 'renamed', status: undefined, state: 'ok' },
    { id: 'empty', status: '' },
    { id: 'boolean', billable: true },
    { id: 'no', billable: false },
    { id: 'login', type: 'login', status: undefined },
  ];
  await site.send(...events.map((event) => ({ time, type: 'call', status: 'ok', billable: 't', ...event })));
  const failed = await site.bill(1);
  expect(acceptOf(failed)).toBe('mistyped.billable=1,unfiltered.status=2');
  expect(await list(failed, 'mistyped.billable')).toMatchObject({ ids: 'boolean' });
  const stderr = expect.not.stringContaining('void');
  expect(await list(failed, 'unfiltered.status')).toMatchObject({ ids: 'renamed,empty', stderr });
  const saved = await site.bill(1, '--accept unfiltered.status,mistyped.billable=1');
  expect(saved).toMatchObject({ code: 0, stdout: expect.stringContaining('acme,1,1') });
});

test.each(['min', 'max', 'latest'])(
  'INV-3: an amount of %s is in every event, unless it is declared',
  async (figure) => {
    await site.define([{ ...usageTotal(), [figure]: [field('seats')] }]);
    await site.send({ time, seats: 5 }, { time, licences: 50 });
    expect(acceptOf(await site.bill(1))).toBe('missing.seats=1');
    expect(await site.bill(1, '--accept missing.seats')).toMatchObject(SAVED);
  },
);

test('INV-3: a field of --distinct is in every event unless it is declared, and the empty text is no value', async () => {
  await site.define([usageTotal({ by: ['customer', 'user', period()] })]);
  await site.send({ time, user: 'u1' }, { time, user: '' }, { time });
  expect(acceptOf(await site.bill(1, '--distinct user'))).toBe('ungrouped.user=2');
  expect((await site.bill(1, '--distinct user --accept ungrouped.user')).stdout).toContain('acme,3,3,1\r\n');
});

test('INV-3: every field of --by is in every event, unless it is declared', async () => {
  await site.define([usageTotal({ by: ['customer', 'model', period()] })]);
  await site.send({ time, model: 'large' }, { time, engine: 'large' });
  const line = 'invoice events usage PLACE --by customer,model --month 2025-01 --first';
  expect(acceptOf(await site.run(line))).toBe('ungrouped.model=1');
  expect(await site.run(`${line} --accept ungrouped.model`)).toMatchObject(SAVED);
});

test('INV-3: a rare spelling of a number in --where is counted once, also beside a usual one', async () => {
  await site.define([usageTotal()]);
  // Between the spellings lie more groups than a page has, so the query jumps over the rare one.
  const others = Array.from({ length: 80 }, (_, nth) => `1.${nth % 2 === 0 ? 1 : 3}x${nth}`);
  const spellings = ['12000000', '12000000.0', '1.2e+07'].map(rawJSON);
  await site.send(...[...others, ...spellings].map((customer) => ({ time, customer })));
  const failed = await site.bill(1, '--where {"customer":12000000}');
  expect([acceptOf(failed), failed.stderr]).toEqual(['spellings=2', expect.stringContaining('1.2e+07')]);
  expect(
    await site.bill(1, '--where {"customer":["12000000","12000000.0","1.2e+07"]} --accept spellings=2'),
  ).toMatchObject(SAVED);
});

test('INV-3: if one query cannot list the spellings of a field, the job must declare that there is only one', async () => {
  await site.define([usageTotal()]);
  await site.send({ time, customer: 42 });
  site.onQuery = async ({ where }) => (where === '{}' ? { status: 400, body: 'too many rows' } : undefined);
  expect(acceptOf(await site.bill(1, '--where {"customer":42}'))).toBe('spellings.customer=1');
  expect(await site.bill(1, '--where {"customer":42} --accept spellings.customer')).toMatchObject(SAVED);
});

test('INV-3: a void before the first period hides no new event with such a date', async () => {
  jest.spyOn(Date, 'now').mockReturnValue(Date.parse('2025-12-20'));
  await site.define([usageTotal()]);
  await site.send(
    { id: 'old', time: '2024-12-01' },
    { id: 'kept', time: '2024-12-02' },
    { time },
    { time: '2025-02-10' },
  );
  await site.bill(1);
  jest.restoreAllMocks();
  await site.define([usageTotal()], {
    void: [{ where: '{"id":"old"}', arrivedFrom: null, arrivedTo: '2026-01-01T00:00:00.000Z' }],
  });
  site.serveLog();
  expect((await site.bill(2, '--dry-run')).stderr).not.toContain('would fail');
  site.arrival = '2026-02-01T00:00:00Z';
  await site.send({ id: 'new', time: '2024-02-10' });
  site.serveLog();
  const failed = await site.bill(2);
  expect([acceptOf(failed), (await list(failed, 'misdated')).ids]).toEqual(['misdated=1', 'new']);
});

test('INV-3: groups of other zone rules fail an invoice, even if the range has only their name', async () => {
  await site.define([usageTotal({ by: ['customer', period('Asia/Tokyo', 'hour')] })]);
  await withZoneRules({ 'Asia/Tokyo': 'Etc/GMT-10' }, () => site.send({ time: '2025-01-31T14:30:00Z' }));
  await site.send({ time }, { time: '2025-02-10' });
  const february = await site.run('invoice events usage --by customer --month 2025-02 --dry-run');
  expect(february.stderr).toMatch(/^zone-rules +1 {2}repair it with: tidemark fold rebuild 0.events$/m);
});
