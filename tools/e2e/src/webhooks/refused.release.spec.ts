import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { LAST_RELEASE } from '@tidemark/tools-services';
import Stripe from 'stripe';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { buildRelease, current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';

test('CON-9: a Stripe handler gets its refused events after a wrong secret, a killed relay and a rollback', async () => {
  await buildServices();
  const handled = new Set<string>();
  const refusedIds = new Set(['c']);
  let secret = 'whsec_wrong';
  await using handler = createServer(async (request, response) => {
    try {
      const { id } = Stripe.webhooks.constructEvent(await text(request), request.headers['stripe-signature']!, secret);
      if (!refusedIds.has(id)) handled.add(id);
      response.writeHead(refusedIds.has(id) ? 404 : 200).end();
    } catch {
      response.writeHead(400).end();
    }
  });
  await once(handler.listen(0, '127.0.0.1'), 'listening');
  await using site = new Deployment(null, current);
  site.set({
    TIDEMARK_DATA: site.path('data'),
    TIDEMARK_TABLES_DIR: site.path('tables'),
    RELAY_WEBHOOKS_FILE: site.path('webhooks.json'),
    RELAY_RETENTION_FILE: site.write('retention.json', '{"rules":[{"streams":["0.pay"],"age":"30d","then":"delete"}]}'),
  });
  const url = `http://127.0.0.1:${(handler.address() as AddressInfo).port}`;
  await site.tidemark('table', 'add', 'pay', '--sender', 'stripe');
  await site.tidemark('webhook', 'add', '0.pay', 'shop', url, '--as', 'stripe');
  await site.start();
  const untilParked = (length: number) =>
    untilPasses(async () =>
      expect(await site.get('relay', '/v1/streams/0.pay/consumers/shop')).toMatchObject({ parked: { length } }),
    );
  await site.post('ingest', '/v1/ingest?table=pay', { body: ['a', 'b', 'c'].map((id) => ({ id, type: 'paid' })) });
  await untilParked(3);
  const { stdout, stderr } = await site.run('status');
  expect(stdout + stderr).toMatch(/3 parked .*seq 1 with 400.*hold back the rule/);

  await site.kill('relay');
  secret = readFileSync(site.path('webhook-secrets/shop@0.pay'), 'utf8').trim();
  await site.start(['relay']);
  await untilParked(1);
  expect(handled).toEqual(new Set(['a', 'b']));

  await site.stop();
  site.build = await buildRelease(LAST_RELEASE);
  refusedIds.clear();
  await site.start(['relay']);
  await untilParked(0);
  expect(handled).toEqual(new Set(['a', 'b', 'c']));
}, 600_000);
