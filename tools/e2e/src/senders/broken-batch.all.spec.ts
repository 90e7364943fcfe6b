// Follows "When a whole batch is refused" of docs/senders.md to the invoice.
import { Deployment } from '../testing/deployment.ts';
import { post } from '../testing/http.ts';
import { root } from '../testing/root.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';

const TABLE = {
  sender: { format: 'json' },
  require_id: true,
  revision: 1,
  totals: { usage: { by: ['customer', { field: 'time', every: 'day' }], sum: ['price'] } },
};

let servers: Servers;
beforeAll(async () => {
  await buildServices();
  servers = await startServers();
}, 300_000);
afterAll(() => servers?.stop());

const call = (id: string, customer: string, price: number, extra = '0'): string =>
  `{"event_id":"${id}","time":"2026-01-05","customer":"${customer}","price":${price},"extra":${extra}}`;

test('INV-3: a broken batch fails the invoice, which is complete once the batch is imported or sent again', async () => {
  await using site = new Deployment(servers, root);
  site.set({ TIDEMARK_DATA: site.path('data'), TIDEMARK_TABLES_DIR: site.path('tables') });
  site.saveTable('calls', TABLE);
  await site.start();
  const send = async (...calls: string[]) =>
    (await post(`${site.urls.ingest}/v1/in/0/calls`, `[${calls.join(',\n')}]`)).status;
  const run = (command: string) => site.run(...command.split(' '));
  const invoice = 'invoice calls usage invoices --by customer --month 2026-01 --first --csv';
  const failure = (count: number) => ({ code: 1, stderr: expect.stringContaining(`--accept rejects=${count}`) });

  expect(await send(call('a', 'acme', 1))).toBe(200);
  expect(await send(call('b', 'acme', 20), call('c', 'globex', 300, '-Infinity'))).toBe(400);
  expect(await run(invoice)).toMatchObject(failure(1));
  // The batch begins with another customer's event.
  expect(await run(`${invoice} --where {"customer":"globex"}`)).toMatchObject(failure(1));

  const printed = await site.tidemark('table', 'rejects', 'calls', 'print');
  await site.tidemark('ingest', site.write('batch.json', printed.replace('-Infinity', 'null')), '--table', 'calls');

  // Only the beginning of this batch is kept, so the sender must send it again.
  const prompt = JSON.stringify('x'.repeat(400_000));
  expect(await send(call('d', 'acme', 4000, prompt), call('e', 'globex', 50_000, 'NaN'))).toBe(400);
  expect(await run(`${invoice} --accept rejects=1`)).toMatchObject(failure(2));
  expect(await run('table rejects calls print')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('only the beginning was kept'),
  });
  expect(await send(call('d', 'acme', 4000, prompt), call('e', 'globex', 50_000))).toBe(200);

  const { code, stdout } = await run(`${invoice} --accept rejects=2`);
  expect([code, stdout]).toEqual([0, expect.stringMatching(/,acme,3,4021\s.*,globex,2,50300\s/s)]);
}, 240_000);
