/** One build stores totals, fingerprints, rejects, a consumer and a parked batch, and another continues with them. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { until } from '@tidemark/kernel/testing';
import { anOp } from '@tidemark/op-store/testing';
import type { Op } from '@tidemark/wire';
import { RIDES, expectedTotal, rideOp, writeRidesTable } from '../fold/rides.ts';
import { ask } from '../testing/http.ts';
import type { Installation } from '../testing/lifetime-drill.ts';
import { closedAfterTest, newFolder } from '../testing/lifetime-places.ts';
import { secretOf } from '../webhooks/webhook-site.ts';
import { NO_LIFETIME } from './every-release.ts';
import type { HandOver } from './hand-over.ts';
import { type Services, headOf, opsOf, pushCounted, startAll, stop, tidemark, untilDrained } from './traffic.ts';

interface Site {
  /** The settings for tables and webhooks. */
  readonly files: NodeJS.ProcessEnv;
  /** What the webhook has sent. The first request is refused, which parks its batch. */
  readonly requests: readonly { readonly id: unknown; readonly body: string }[];
}

interface Consumer {
  readonly cursor: number;
  readonly parked: readonly object[];
}

const TOTALS = ['per_customer', 'paid_per_day'] as const;
const ROUND_RIDES = 10;
/** The stream with the consumer and the webhook. */
const HOOKED = 'hooked';
const REJECTS = '0.orders_rejected';
const WITHOUT_ID = '{"amount":12345678901234567890.10}';

export async function handOverFeatures({ from, to }: HandOver, { env }: Installation): Promise<void> {
  const site = await newSite();
  const old = await startAll(from, { ...env, ...site.files });
  const written = await fill(old, site);
  const epoch = await epochOf(old);
  await stop(old.relay, old.ingest, old.fold);

  const next = await startAll(to, { ...env, ...site.files });
  expect(await postOrder(next, 1)).toMatchObject({ results: [{ duplicate: true, content: 'same' }] });
  expect(await postOrder(next, 2)).toMatchObject({ results: [{ duplicate: true, content: 'different' }] });
  await expectToContinue(next, written, site);
  // A rebuild would hide totals or definitions that this build cannot read.
  expect(await epochOf(next)).toBe(epoch);
  await tidemark(to, { ...env, ...site.files }, 'log', 'verify', '--views');
}

/** The same through a backup, which is made and restored as docs/operating/backup.md says for the store. */
export async function restoreFeatures({ from, to }: HandOver, { env, copy }: Installation): Promise<void> {
  const site = await newSite();
  const old = await startAll(from, { ...env, ...site.files });
  const written = await fill(old, site);
  const isEmbedded = (env.TIDEMARK_STORE ?? env.RELAY_STORE) === undefined;
  const backup = path.join(newFolder(), 'backup');
  if (isEmbedded) await tidemark(from, { ...env, ...site.files }, 'backup', backup);
  const stores = isEmbedded ? { ...env, TIDEMARK_DATA: newFolder() } : await copy(old.relay.service);
  await stop(old.relay, old.ingest, old.fold);

  const restored = { ...stores, ...site.files };
  await tidemark(to, restored, 'restore', isEmbedded ? backup : '--in-place');
  const next = await startAll(to, restored);
  await tidemark(to, restored, 'log', 'resume-webhooks', '--relay', next.relay.url);
  await expectToContinue(next, written, site);
  await tidemark(to, restored, 'log', 'verify', '--views');
}

async function newSite(): Promise<Site> {
  const requests: Site['requests'][number][] = [];
  const receiver = createServer((request, response) => {
    void text(request).then((body) => {
      requests.push({ id: request.headers['webhook-id'], body });
      response.writeHead(requests.length === 1 ? 422 : 204, { connection: 'close' }).end();
    });
  });
  await once(closedAfterTest(receiver).listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/in`;
  const folder = newFolder();
  const [TIDEMARK_TABLES_DIR, RELAY_WEBHOOKS_FILE] = [path.join(folder, 'tables'), path.join(folder, 'webhooks.json')];
  writeRidesTable(TIDEMARK_TABLES_DIR, 1, TOTALS);
  const orders = { sender: { format: 'json' }, schema: { type: 'object', required: ['event_id'] } };
  writeFileSync(path.join(TIDEMARK_TABLES_DIR, '0/tables/orders.json'), JSON.stringify(orders));
  writeFileSync(path.join(folder, 'secret'), secretOf('only'));
  const crm = { name: 'crm', stream: HOOKED, url, secret_file: 'secret', from: 0, park_on: [422] };
  writeFileSync(RELAY_WEBHOOKS_FILE, JSON.stringify({ webhooks: [crm] }));
  return { files: { ...NO_LIFETIME, TIDEMARK_TABLES_DIR, RELAY_WEBHOOKS_FILE }, requests };
}

async function fill(services: Services, { requests }: Site): Promise<object> {
  await pushRides(services, 0);
  expect(await postOrder(services, 1)).toMatchObject({ results: [{ ok: true }] });
  await postReject(services);
  const create = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: '{"from":3}' };
  expect((await fetch(consumerUrl(services, 'billing'), create)).ok).toBe(true);
  await until(async () => requests.length > 0 && (await consumerOf(services, 'crm')).cursor === ROUND_RIDES);
  const written = await stateOf(services);
  expect(written).toMatchObject({
    rejects: [{ fields: { body: { text: WITHOUT_ID } } }],
    billing: { cursor: 3 },
    parked: [{ after: 0, last: ROUND_RIDES, status: 422 }],
  });
  return written;
}

async function expectToContinue(services: Services, written: object, { requests }: Site): Promise<void> {
  // The same text is the same reject in both builds.
  await postReject(services);
  expect(await stateOf(services)).toEqual(written);
  expect((await fetch(`${consumerUrl(services, 'crm')}/parked/${ROUND_RIDES}/retry`, { method: 'POST' })).ok).toBe(
    true,
  );
  await until(async () => (await consumerOf(services, 'crm')).parked.length === 0);
  expect(requests).toEqual([requests[0], requests[0]]);

  await pushRides(services, ROUND_RIDES);
  await expectTotals(services, 2 * ROUND_RIDES);
  await until(() => requests.length > 2);
  expect(JSON.parse(requests[2]!.body)).toMatchObject({
    ops: ridesAfter(ROUND_RIDES).map(({ opId }) => ({ op: { op_id: opId } })),
  });
}

async function stateOf(services: Services): Promise<object> {
  await expectTotals(services, ROUND_RIDES);
  const { documents } = JSON.parse(await listOf(services, REJECTS, 'orders_rejected')) as { documents: object[] };
  return {
    rejects: documents,
    rejectOps: await opsOf(services.relay, REJECTS),
    billing: { cursor: (await consumerOf(services, 'billing')).cursor },
    parked: (await consumerOf(services, 'crm')).parked,
  };
}

/** Compares text, because some sums have more digits than a double. */
async function expectTotals(services: Services, rides: number): Promise<void> {
  for (const name of TOTALS) {
    const bodies = (await listOf(services, RIDES, name)).matchAll(/"fields":\{"body":(.*?)\},"versions"/g);
    expect([...bodies].map(([, body]) => body).sort()).toEqual(Object.values(expectedTotal(name, rides)).sort());
  }
}

async function listOf({ relay, fold }: Services, stream: string, kind: string): Promise<string> {
  const query = `min_seq=${await headOf(relay, stream)}&wait=55`;
  return (await fetch(`${fold.url}/v1/streams/${stream}/documents/${kind}?${query}`)).text();
}

async function postReject({ relay, ingest }: Services): Promise<void> {
  expect(await ask(`${ingest.url}/v1/in/0/orders`, WITHOUT_ID)).toMatchObject({ failed: 1 });
  await untilDrained(relay);
}

const ridesAfter = (count: number): Op[] =>
  Array.from({ length: ROUND_RIDES }, (_, nth) => anOp(rideOp(count + nth + 1)));

const pushRides = ({ relay }: Services, after: number): Promise<unknown> =>
  Promise.all([RIDES, HOOKED].map((stream) => pushCounted(relay, stream, ridesAfter(after))));

const postOrder = ({ ingest }: Services, amount: number): Promise<unknown> =>
  ask(`${ingest.url}/v1/ingest?table=orders&details=1`, JSON.stringify([{ event_id: 'order', amount }]));

const consumerUrl = ({ relay }: Services, name: string): string =>
  `${relay.url}/v1/streams/${HOOKED}/consumers/${name}`;

const consumerOf = (services: Services, name: string): Promise<Consumer> => ask(consumerUrl(services, name));

const epochOf = async ({ fold }: Services): Promise<number> =>
  (await ask<{ epoch: number }>(`${fold.url}/v1/streams/${RIDES}/watermark`)).epoch;
