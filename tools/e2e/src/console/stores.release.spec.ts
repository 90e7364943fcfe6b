// One pass through the console on each store that needs a server, with JWTs, and behind a gateway's own path prefix.
import { startGateway } from '@tidemark/tools-services';
import type { StartedService } from '@tidemark/tools-services/testing';
import { type RefusingReceiver, startRefusingReceiver } from '../testing/refusing-receiver.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { createStore, settingsOf } from '../testing/stores.ts';
import { confirm, downloadCsv, shows } from './page-steps.ts';
import { signToken, UsageSite } from './usage-site.ts';

const MODULE = `export default { projections: [{
  kind: 'spent', table: 'calls',
  key: ({ data }) => data.customer,
  fold(state, { data }) {
    if (data.price < 0) throw new Error('a negative price');
    return { calls: (state?.calls ?? 0) + 1 };
  },
}] };`;
const CALLS = { ordered: true, totals: { usage: { by: ['customer'], sum: ['price'] } } };

let servers: Servers;
beforeAll(async () => void (servers = await startServers()), 300_000);
afterAll(() => servers?.stop());

class SiteOnServers extends UsageSite {
  override get servers(): Servers {
    return servers;
  }
}

describe.each(['postgres', 'dynamodb'] as const)('on %s', (store) => {
  let receiver: RefusingReceiver;
  let gateway: StartedService;
  const site = new SiteOnServers({ calls: CALLS }, async (prepared) => {
    receiver = await startRefusingReceiver(prepared.folder, 'acme.calls');
    prepared.set({
      ...settingsOf(store, servers),
      INGEST_QUEUE_BYTES: '67108864',
      RELAY_WEBHOOKS_FILE: receiver.file,
      FOLD_REDUCERS: prepared.write('projections.mjs', MODULE),
    });
    await createStore(prepared, store);
  });
  beforeAll(async () => {
    const location = `location /staff/usage/ { proxy_pass ${site.home}; }`;
    gateway = (await startGateway((address) => `server { listen ${address}; ${location} }`)) as StartedService;
    site.home = `${gateway.endpoint}/staff/usage/`;
  }, 300_000);
  afterAll(() => Promise.all([receiver?.close(), gateway?.server.stop()]));

  site.pageTest('the console posts, shows totals and states, and retries, drops and moves', async (open) => {
    await site.send('calls', [
      { event_id: 'a', customer: 'ada', price: 0.1 },
      { event_id: 'b', customer: 'bo', price: -1 },
    ]);
    const page = await open('tables/acme/calls');
    await page.fill('[name=event]', '{"event_id":"c","customer":"ada","price":9007199254740993}');
    await page.click('text="Post"');
    await shows(page, '.bars', '9,007,199,254,740,993.1');
    await shows(page, '[aria-label="Failed keys"]:has(.command)', 'a negative price');

    const reader = await open('tables/acme/calls/usage', signToken('reader'));
    expect(await downloadCsv(reader)).toEqual(['customer,count,sum.price', 'ada,2,9007199254740993.1', 'bo,1,-1']);
    await reader.click('.heading >> text="calls"');
    await reader.click('a:has-text("Projection spent")');
    await shows(reader, '.grid tbody', 'ada2');
    await reader.click('text="Ops"');
    await shows(reader, 'tbody tr:first-child', 'calls/c');

    await page.click('text="Overview"');
    await page.waitForSelector('[data-fact=Fold] >> text="3"');
    await page.click('text="Queues"');
    await shows(page, 'tbody', 'acme');
    await page.click('text="Consumers"');
    await shows(page, 'tbody', '3 parked');
    receiver.reply.status = 204;
    await confirm(page, 'Drop batch 1', 'Batch 1 is dropped.');
    await confirm(page, 'Retry batch 2', 'Batch 2 will be retried.');
    await shows(page, 'tbody', '1 parked');
    receiver.reply.status = 500;
    await page.fill('[aria-label^="New cursor of crm"]', '2');
    await confirm(page, 'New cursor of crm', 'The cursor of crm was set to 2.');
    await shows(page, '[data-label=Trouble]', 'failed attempt');
    expect(page.url()).toBe(`${site.home}#/consumers`);
  });
});
