import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { until } from '@tidemark/kernel/testing';
import Stripe from 'stripe';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';
import { endLeases } from './mishaps.ts';

jest.setTimeout(240_000);

const IDS = ['before-1', 'before-2', 'after-1', 'after-2', 'after-3'];
const site = new Deployment(null, current);
const handler = createServer((request, response) => void handle(request, response).catch(() => response.destroy()));
/** The events that Stripe's library has verified, and that the handler has then accepted. */
const accepted: string[] = [];
let killsRelay = false;

async function handle(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const secret = readFileSync(site.path('webhook-secrets/shop@0.payments'), 'utf8').trim();
  const { id } = Stripe.webhooks.constructEvent(await text(request), request.headers['stripe-signature']!, secret);
  if (killsRelay) return site.kill('relay');
  if (id === 'refused') return response.writeHead(500).end();
  accepted.push(id);
  return response.end();
}

const tidemark = (line: string) => site.tidemark(...line.split(' '));
const post = (ids: string[]) => site.post('ingest', '/v1/ingest?table=payments', { body: ids.map((id) => ({ id })) });
const untilRow = (stream: string, row: object) =>
  untilPasses(async () => expect(await site.get('relay', `/v1/streams/${stream}/consumers/shop`)).toMatchObject(row));

/** Finds an event as the manual says. */
async function find(id: string): Promise<{ stream: string; seq: string }> {
  const shown = await untilPasses(() => tidemark(`documents 0.payments ${id}`));
  const { stream, versions } = JSON.parse(shown);
  return { stream, seq: String(versions.body.seq) };
}

beforeAll(async () => {
  await buildServices();
  await once(handler.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(handler.address() as AddressInfo).port}`;
  site.set({
    TIDEMARK_DATA: site.path('data'),
    TIDEMARK_TABLES_DIR: site.path('tables'),
    RELAY_WEBHOOKS_FILE: site.path('webhooks.json'),
  });
  await tidemark('table add payments --sender stripe');
  await tidemark(`webhook add 0.payments shop ${url} --as stripe --ordered --from 0`);
  const [entry] = JSON.parse(readFileSync(site.path('webhooks.json'), 'utf8')).webhooks;
  site.write('webhooks.json', { webhooks: [{ ...entry, except: [{ id: 'unwanted' }] }] });
  await site.start();
  await post(IDS.slice(0, 2));
  await until(() => accepted.length === 2);
  await tidemark('table partition payments 2 --yes');
  await site.switchTo(current, ['ingest']);
  await post(['unwanted', ...IDS.slice(2)]);
  await until(() => accepted.length === IDS.length);
  await untilRow('0.payments', { lag: 0, partitions: 2 });
});
beforeEach(() => void accepted.splice(0));
afterAll(() => site.remove().finally(() => handler.close().closeAllConnections()));

test.each(['before-1', 'after-2'])('a resend delivers the event %s of a split table once', async (id) => {
  const { stream, seq } = await find(id);
  await tidemark(`consumers resend ${stream} shop ${seq}`);
  await untilRow(stream, { parked: [] });
  expect(accepted).toEqual([id]);
});

test('a resend of an event that "except" matches fails', async () => {
  const { stream, seq } = await find('unwanted');
  const { code, stderr } = await site.run('consumers', 'resend', stream, 'shop', seq);
  expect(code).not.toBe(0);
  expect(stderr).toContain('"except" leaves this op out');
});

test('a resend outlasts a kill of the relay', async () => {
  const { stream, seq } = await find('after-1');
  killsRelay = true;
  await site.fetch('relay', `/v1/streams/${stream}/consumers/shop/resend/${seq}`, { body: {} }).catch(() => {});
  await site.service('relay').exited;
  killsRelay = false;
  await endLeases(site.path('data/relay.sqlite'));
  await site.start(['relay']);
  await untilRow(stream, { parked: [] });
  expect(accepted).toEqual(['after-1']);
});

test('skipping the event that blocks a partition repeats no other', async () => {
  await post(['refused']);
  await untilRow('0.payments', { failure: { reason: 'the receiver returned 500' } });
  const [, stream, cursor] = /partition +(\S+) .*cursor (\d+).* failed/.exec(
    await tidemark('consumers show 0.payments shop'),
  )!;
  const pulled = await tidemark(`pull ${stream} --since ${cursor} --limit 1 --columns`);
  await tidemark(`consumers move ${stream} shop ${/^\s*(\d+)/m.exec(pulled)![1]}`);
  await untilRow('0.payments', { lag: 0 });
  expect(accepted).toEqual([]);
});

test('a webhook is removed only when neither of two relays has its entry, and nothing is sent again', async () => {
  const otherFile = site.write('other.json', readFileSync(site.path('webhooks.json'), 'utf8'));
  await site.addReplica('relay', { RELAY_WEBHOOKS_FILE: otherFile, RELAY_INTAKE: 'off' });
  site.write('webhooks.json', { webhooks: [] });
  const refused = await site.run('consumers', 'remove', '0.payments', 'shop');
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining('nothing was removed') });
  site.write('other.json', { webhooks: [] });
  expect(await tidemark('consumers remove 0.payments shop')).toBe('shop was removed at cursor 2\n');
  expect(await site.get('relay', '/v1/consumers')).toMatchObject({ consumers: [] });
  expect(accepted).toEqual([]);
});
