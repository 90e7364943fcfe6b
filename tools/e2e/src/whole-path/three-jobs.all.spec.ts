// The three jobs of the README on each stack. Their rarer cases run on one stack in the gate.
import { until } from '@tidemark/kernel/testing';
import { liveList } from '@tidemark/libs-client/plain';
import Stripe from 'stripe';
import { STORES } from '../model/model.ts';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { SECRET } from '../testing/receiver.ts';
import { root } from '../testing/root.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { createStore, settingsOf } from '../testing/stores.ts';

jest.setTimeout(240_000);

let servers: Servers;
beforeAll(async () => void ([servers] = await Promise.all([startServers(), buildServices()])));
afterAll(() => servers?.stop());

describe.each(STORES)('on %s', (store) => {
  let site: Deployment;

  beforeAll(async () => {
    site = new Deployment(servers, root);
    await site.receiver.listen();
    const secret_file = site.write('shop.secret', SECRET);
    const webhook = { name: 'shop', stream: '0.payments', url: `${site.receiver.url}/shop`, secret_file, from: 0 };
    site.set({
      ...settingsOf(store, servers),
      TIDEMARK_DATA: site.path('data'),
      TIDEMARK_TABLES_DIR: site.path('tables'),
      INGEST_SECRETS_DIR: site.path('secrets'),
      INGEST_QUEUE_BYTES: '100000000',
      RELAY_WEBHOOKS_FILE: site.write('webhooks.json', { webhooks: [webhook] }),
    });
    site.saveTable('jobs', { totals: { usage: { by: [{ field: 'time', every: 'day' }], sum: ['price'] } } });
    await createStore(site, store);
    await site.tidemark('table', 'add', 'payments', '--sender', 'stripe');
    site.write('secrets/0.payments', SECRET);
    await site.start();
  });
  afterAll(() => site?.remove());

  test('an invoice counts a repeated event once', async () => {
    const body = [9.9, 0.2, 0.2].map((price) => ({ event_id: `job-${price}`, time: '2026-03-30', price }));
    await site.post('ingest', '/v1/ingest?table=jobs', { body });
    const invoice = await site.tidemark('invoice', 'jobs', 'usage', 'invoices', '--month=2026-03', '--first', '--json');
    expect(invoice).toContain('"count":2,"sum":{"price":10.1}');
  });

  test('a handler gets a repeated delivery of Stripe once, and again after a resend', async () => {
    for (const id of ['evt_1', 'evt_1', 'evt_2']) {
      const body = { id, type: 'invoice.paid' };
      const signature = Stripe.webhooks.generateTestHeaderString({ payload: JSON.stringify(body), secret: SECRET });
      await site.post('ingest', '/v1/in/0/payments', { body, headers: { 'stripe-signature': signature } });
    }
    const received = () =>
      site.receiver.applied
        .get('shop')
        ?.join()
        .match(/(?<="target_id":")evt_\d/g) ?? [];
    await until(() => new Set(received()).size === 2);
    expect([received().sort(), site.receiver.problems]).toEqual([['evt_1', 'evt_2'], []]);

    const route = '/v1/streams/0.payments/consumers/shop';
    await untilPasses(async () => expect(await site.get('relay', route)).toMatchObject({ lag: 0 }));
    const { cursor } = await site.get<{ cursor: number }>('relay', route);
    const delivered = received();
    await site.post('relay', `${route}/resend/${cursor}`, { body: {} });
    await untilPasses(async () => expect(await site.get('relay', route)).toMatchObject({ cursor, parked: [] }));
    expect([received(), site.receiver.problems]).toEqual([[...delivered, delivered.at(-1)], []]);
  });

  test('an edit that was made offline reaches another device', async () => {
    const options = { relayUrl: site.urls.relay, foldUrl: site.urls.fold, stream: 'notes', kind: 'item', state: {} };
    const offline = liveList({ ...options, fetch: () => Promise.reject(new TypeError('no network')) });
    offline.set('a', 'title', 'Tea');
    offline.close();
    const online = liveList(options);
    const other = liveList({ ...options, state: {} });
    try {
      await until(() => other.getSnapshot().documents.has('a'));
      expect([...other.getSnapshot().documents]).toEqual([['a', { title: 'Tea' }]]);
    } finally {
      online.close();
      other.close();
    }
  });
});
