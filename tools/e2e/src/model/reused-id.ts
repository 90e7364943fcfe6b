// Two events with one id, in a table without totals. It runs last, on whatever stores the sequence has left.
import assert from 'node:assert/strict';
import type { Deployment } from '../testing/deployment.ts';
import { same } from './check.ts';
import type { Model } from './model.ts';

const ROUTE = '/v1/ingest?table=payments';

export function addPayments(_: Model, site: Deployment): void {
  site.write('tables/0/tables/payments.json', {});
}

/** The second event is reported and kept, an equal retry is neither, and the relay's erasure takes the reject along. */
export async function checkReusedId(_: Model, site: Deployment): Promise<void> {
  const [first, second] = [100, 900].map((cents) => ({ event_id: 'paid', cents }));
  await site.post('ingest', ROUTE, { body: first });
  same(await site.post('ingest', ROUTE, { body: first }), { duplicate: true }, 'the response to an equal retry');
  const response = await site.post('ingest', ROUTE, { body: second });
  same(response, { duplicate: true, content: 'different' }, 'the response to another event');
  same(await readRejects(site), [second], 'the rejects of a table without totals');
  site.steps.push('curl -X DELETE "$RELAY_ADDR/v1/streams/0.payments"');
  const erasure = await fetch(`http://${site.env.RELAY_ADDR}/v1/streams/0.payments`, { method: 'DELETE' });
  assert.equal(erasure.status, 200, await erasure.text());
  same(await readRejects(site), [], 'the rejects of an erased table');
}

async function readRejects(site: Deployment): Promise<unknown[]> {
  await site.get('relay', '/v1/intake?wait=55');
  const { floor } = await site.get<{ floor: number }>('relay', '/v1/streams/0.payments_rejected/head');
  const route = `/streams/0.payments_rejected/ops?since=${floor}`;
  const { ops } = await site.get<{ ops: { value: string }[] }>('relay', route);
  return ops.map(({ value }) => JSON.parse(JSON.parse(value).text));
}
