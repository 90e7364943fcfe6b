import { BillingSite, usageTotal } from '../testing/billing-site.ts';
import { pastedArgs } from '../testing/printed.ts';

let site: BillingSite;
beforeEach(() => {
  site = new BillingSite();
});
afterEach(() => site.remove());

const [january, february] = ['2025-01-10', '2025-02-10'];
const inDays = (days: number): string => new Date(Date.now() + days * 86_400_000).toISOString();

test('a failed invoice begins with a row for each cause, and ends with --accept', async () => {
  await site.define([usageTotal()]);
  await site.send({ time: january });
  await site.bill(1);
  await site.send({ time: january, price: null }, { time: february, price: null }, { time: 'soon' });
  const { code, stdout, stderr } = await site.bill(2, '--accept ungrouped.customer');
  expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
  const [rows = '', details] = stderr.split('\n\n');
  const list = 'list them with: tidemark query events usage';
  expect(rows.split('\n')).toEqual([
    'cause          count  next step',
    `missing.price      2  ${list} --from 2025-02-01 --to 2025-03-01 --events missing.price`,
    `                      ${list} --from 2025-01-01 --to 2025-02-01 --events missing.price`,
    `undated            1  ${list} --events undated`,
  ]);
  expect(details).toMatch(/^warning: .*--accept ungrouped.customer,missing.price=2,undated=1\nnothing was saved\n$/s);
});

test('the row of a changed total has the command that shows the adjustments', async () => {
  await site.define([usageTotal()]);
  await site.send({ time: january, type: 'test' }, { time: february, type: 'call' });
  await site.bill(1);
  await site.define([usageTotal({ where: '{"type":"call"}' })]);
  const [, command = ''] = /^changed +1 {2}review the rows with: (.*)/m.exec((await site.bill(2)).stderr) ?? [];
  const draft = await site.run(pastedArgs(command));
  expect(draft).toMatchObject({ code: 0, stdout: expect.stringContaining('2025-01-01/2025-02-01,true,acme,-1,-1') });
});

test('INV-3: a date in the next year fails the invoice, unless the job declares such dates', async () => {
  await site.define([usageTotal()]);
  await site.send({ time: january }, { time: february }, { time: inDays(31) }, { time: inDays(300) });
  const failed = await site.bill(1);
  expect(failed).toMatchObject({ code: 1, stderr: expect.stringMatching(/accept misdated.ahead\n.*misdated=1/) });
  expect(await site.bill(1, '--accept misdated.ahead')).toMatchObject({ code: 0 });
  await site.send({ time: inDays(360) }, { time: inDays(400) });
  const beyond = await site.bill(2, '--accept misdated.ahead');
  expect(beyond).toMatchObject({ code: 1, stderr: expect.stringContaining('--accept misdated.ahead,misdated=1') });
});

test('INV-3: a job declares that an added sum replaces no amount, which still notices a later rename', async () => {
  const DECLARED = '--accept missing.price,changed.bytes';
  await site.define([usageTotal()]);
  await site.send(...[january, february, '2025-03-10'].map((time) => ({ time, bytes: 5 })));
  await site.bill(1);
  await site.define([usageTotal({ sum: ['price', 'bytes'] })]);
  await site.send({ time: january, price: null, bytes: 5 });
  expect((await site.bill(2, '--accept missing.price')).stderr).toContain('without a count, as in changed.bytes\n');
  expect(await site.bill(2, `${DECLARED},changed=1`)).toMatchObject({ code: 0 });
  await site.define([usageTotal({ sum: ['price', 'bytes', 'net'] })]);
  await site.send({ time: february, price: null, bytes: 5, net: 1 });
  expect((await site.bill(3, `${DECLARED},missing.net`)).stderr).toMatch(/^changed.net +1 /m);
});

test('a list of mistyped events has only those of its field and its range of arrival', async () => {
  await site.define([usageTotal({ where: '{"status":200,"paid":true}' })]);
  await site.send(
    { id: 'status', time: january, status: '200', paid: true },
    { id: 'paid', time: january, status: 200, paid: 't' },
  );
  site.serveLog();
  const list = async (options: string) => (await site.run(`query events usage ${options}`)).stdout.match(/"id":"\w+"/g);
  expect(await list('--events mistyped.paid')).toEqual(['"id":"paid"']);
  expect(await list('--events mistyped --arrived-from 2025-12-15')).toHaveLength(2);
  expect(await list('--events mistyped --arrived-from 2025-12-16')).toBeNull();
  expect((await site.bill(1)).stderr).toContain('list them with: tidemark query events usage --events mistyped.paid\n');
});
