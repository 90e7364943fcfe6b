// The tests of this file are the steps of one deployment's life, and run in order.
import { spawn } from 'node:child_process';
import { createSecretKey } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, readFileSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { until } from '@tidemark/kernel/testing';
import { LAST_RELEASE } from '@tidemark/tools-services';
import { anOp } from '@tidemark/op-store/testing';
import { encodePush } from '@tidemark/wire';
import { signRequest } from '@tidemark/wire/vendors';
import { onDemand } from '../testing/application.ts';
import { Deployment } from '../testing/deployment.ts';
import { eventually } from '../testing/eventually.ts';
import { ask, post } from '../testing/http.ts';
import { freePorts } from '../testing/launcher.ts';
import { buildRelease, current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';

jest.setTimeout(300_000);

const VENDORS = ['stripe', 'github', 'shopify', 'slack', 'paddle', 'linear'] as const;
type Vendor = (typeof VENDORS)[number];
type Handled = Record<Vendor, { id: string }[]>;
const ALL_BUT_LINEAR = VENDORS.filter((vendor) => vendor !== 'linear');

const LIBRARIES = [
  '@linear/sdk',
  '@octokit/webhooks',
  '@paddle/paddle-node-sdk',
  '@shopify/shopify-api',
  '@slack/bolt',
  'express',
  'stripe',
];
const VENDOR_SECRET = 'the-secret-that-the-vendor-chose';
const OWN_SECRETS = 'webhook-secrets/app@0.';
const AN_HOUR_LATER = `const Real = Date;
  globalThis.Date = class extends Real {
    static now = () => Real.now() + 3_600_000;
    constructor(...given) { super(...(given.length > 0 ? given : [Date.now()])); }
  };`;

const site = new Deployment(null, current);
const fileOf = (name: string): string => path.join(site.folder, name);
let handlers: string;
let stopHandlers = async (): Promise<void> => {};

async function startHandlers(secrets: string): Promise<void> {
  await stopHandlers();
  const args = ['handlers.mjs', new URL(handlers).port, secrets];
  const env = { NODE_OPTIONS: site.env.NODE_OPTIONS };
  const child = spawn(process.execPath, args, { cwd: site.folder, env, stdio: ['ignore', 'ignore', 'pipe'] });
  const errors = text(child.stderr);
  const exited = once(child, 'exit');
  stopHandlers = async () => {
    child.kill();
    await exited;
  };
  await until(async () => {
    if (child.exitCode !== null) throw new Error(await errors);
    return (await handled().catch(() => null)) !== null;
  });
}

const handled = (): Promise<Handled> => ask<Handled>(`${handlers}/handled`);
const rowOf = (vendor: Vendor) =>
  site.get<{ failure: { reason: string } | null }>('relay', `/v1/streams/0.${vendor}/consumers/app`);
const soon = (check: () => Promise<void>): Promise<void> => eventually(check, 60_000);

/** Partitions deliver in any order. */
const expectIds = (vendor: Vendor, ids: string[]): Promise<void> =>
  soon(async () => expect([vendor, (await handled())[vendor].map(({ id }) => id).sort()]).toEqual([vendor, ids]));

/** Sends a request as the vendor would, and returns its status. The id `b` is one of Shopify Events. */
async function deliver(url: string, vendor: Vendor, id: string): Promise<number> {
  const nowMs = Date.now();
  const data = `{ "id": "${id}", "type": "app_mention", "name": "Zoë \\u003c 😀",\n "amount": 9007199254740993.10 }`;
  const body = {
    stripe: `{\n  "id": "${id}", "object": "event", "type": "invoice.paid", "data": ${data}\n}`,
    github: data,
    shopify: data,
    slack: `{"token":"legacy","team_id":"T1","type":"event_callback","event_id":"${id}","event":${data}}`,
    paddle: `{"event_id":"${id}","event_type":"customer.created","data":${data}}`,
    linear: `{"type":"Issue","data":${data},"webhookTimestamp":${nowMs}}`,
  }[vendor];
  const own: Partial<Record<Vendor, Record<string, string>>> = {
    github: { 'X-GitHub-Delivery': id, 'X-GitHub-Event': 'push' },
    linear: { 'Linear-Delivery': id },
    shopify: {
      'X-Shopify-Webhook-Id': id,
      'X-Shopify-Topic': 'orders/create',
      'X-Shopify-Shop-Domain': 'shop.example',
      'X-Shopify-API-Version': '2026-07',
      'X-Shopify-Triggered-At': '2026-12-01T10:00:00.123Z',
      ...(id === 'b' ? { 'X-Shopify-Action': 'update', 'X-Shopify-Handle': 'prices' } : { 'X-Shopify-Event-Id': 'e' }),
    },
  };
  const signature = signRequest(vendor, { id, body: Buffer.from(body), nowMs }, [
    createSecretKey(VENDOR_SECRET, 'utf8'),
  ]);
  const headers = new Headers({ 'content-type': 'application/json' });
  for (const [name, value] of Object.entries({ ...own[vendor], ...signature }))
    headers.set(id === 'b' ? name.replace('X-Shopify', 'Shopify') : name, value);
  const response = await fetch(`${url}/${vendor}`, { method: 'POST', headers, body });
  await response.text();
  return response.status;
}

async function deliverAll(id: string, url = `http://${site.env.INGEST_ADDR}/v1/in/0`): Promise<void> {
  for (const vendor of VENDORS) expect([vendor, await deliver(url, vendor, id)]).toEqual([vendor, 200]);
}

beforeAll(async () => {
  await buildServices();
  symlinkSync(await onDemand(...LIBRARIES), fileOf('node_modules'));
  copyFileSync(path.join(import.meta.dirname, 'vendor-handlers.mjs'), fileOf('handlers.mjs'));
  const [port] = await freePorts(1);
  handlers = `http://127.0.0.1:${port}`;
  site.set({
    TIDEMARK_DATA: fileOf('data'),
    TIDEMARK_TABLES_DIR: fileOf('tables'),
    RELAY_WEBHOOKS_FILE: fileOf('webhooks.json'),
  });
  for (const vendor of VENDORS) {
    site.write(`secrets/0.${vendor}`, VENDOR_SECRET);
    await site.tidemark(
      'table',
      'add',
      vendor,
      '--sender',
      vendor,
      ...(vendor === 'paddle' ? ['--partitions', '2'] : []),
    );
    const version = vendor === 'shopify' ? ['--api-version', '2025-10'] : [];
    await site.tidemark(
      'webhook',
      'add',
      `0.${vendor}`,
      'app',
      `${handlers}/${vendor}`,
      '--as',
      vendor,
      ...version,
      '--ordered',
    );
  }
  await site.start(['relay', 'ingest']);
});
afterAll(() => stopHandlers().then(() => site.remove()));

test('with only another secret, each handler gets from Tidemark what it got from its vendor', async () => {
  await startHandlers('secrets/0.');
  for (const id of ['a', 'b']) await deliverAll(id, handlers);
  for (const vendor of VENDORS) await expectIds(vendor, ['a', 'b']);
  const direct = await handled();
  await startHandlers(OWN_SECRETS);
  for (const vendor of VENDORS) expect(await deliver(handlers, vendor, 'a')).toBeGreaterThanOrEqual(400);
  await deliverAll('a');
  for (const vendor of VENDORS) await expectIds(vendor, ['a']);
  const record = { domain: 'event', targetKind: 'stripe', targetId: 'a' };
  const notEvents = encodePush([
    anOp({ ...record, opId: 'note', field: 'review', opType: 'set', value: '{"id":"note"}' }),
    anOp({ ...record, opId: 'deletion', field: 'body', opType: 'delete', value: null }),
  ]);
  expect((await post(`http://${site.env.RELAY_ADDR}/streams/0.stripe/ops`, notEvents)).status).toBe(200);
  await deliverAll('b');
  await soon(async () => expect(await handled()).toEqual(direct));
});

test('a retry after an hour is accepted, except by Linear, whose failure says why', async () => {
  await soon(async () => {
    const { consumers } = await site.get<{ consumers: { lag: number }[] }>('relay', '/v1/consumers');
    expect(consumers.filter(({ lag }) => lag > 0)).toEqual([]);
  });
  await stopHandlers();
  await deliverAll('c');
  await soon(async () => {
    const { consumers } = await site.get<{ consumers: { failure: object | null }[] }>('relay', '/v1/consumers');
    expect(consumers.filter(({ failure }) => failure !== null)).toHaveLength(VENDORS.length);
  });
  await site.stop();
  site.set({ NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(AN_HOUR_LATER)}` });
  await startHandlers(OWN_SECRETS);
  await site.start(['relay', 'ingest']);
  for (const vendor of ALL_BUT_LINEAR) await expectIds(vendor, ['c']);
  await soon(async () => expect((await rowOf('linear')).failure?.reason).toMatch(/400, .* older than 60 seconds/));
});

test('a replay is accepted, except by Linear, whose old events park_on sets aside', async () => {
  const file = readFileSync(fileOf('webhooks.json'), 'utf8');
  site.write('webhooks.json', file.replace('"as": "linear"', '"as": "linear", "park_on": [400]'));
  for (const vendor of VENDORS) await site.tidemark('consumers', 'move', `0.${vendor}`, 'app', '0');
  for (const vendor of ALL_BUT_LINEAR) await expectIds(vendor, ['a', 'b', 'c', 'c']);
  await soon(async () => expect(await rowOf('linear')).toMatchObject({ lag: 0, parked: { length: 3 } }));
  await expectIds('linear', []);
});

test('the webhook continues after a rollback and an upgrade, and adds its API version to an event without one', async () => {
  await site.stop();
  site.build = await buildRelease(LAST_RELEASE);
  await site.start(['relay', 'ingest']);
  expect(await deliver(`http://${site.env.INGEST_ADDR}/v1/in/0`, 'shopify', 'd')).toBe(200);
  await expectIds('shopify', ['a', 'b', 'c', 'c', 'd']);
  expect((await handled()).shopify.at(-1)).toMatchObject({ id: 'd', apiVersion: '2026-07' });
  await soon(async () => expect(await rowOf('shopify')).toMatchObject({ lag: 0 }));

  await site.stop();
  site.build = current;
  // Without keep_headers, ingest does not store the API version.
  site.saveTable('shopify', { sender: { format: 'shopify', secret: '0.shopify' } });
  await site.start(['relay', 'ingest']);
  expect(await deliver(`http://${site.env.INGEST_ADDR}/v1/in/0`, 'shopify', 'e')).toBe(200);
  await expectIds('shopify', ['a', 'b', 'c', 'c', 'd', 'e']);
  expect((await handled()).shopify.at(-1)).toMatchObject({ id: 'e', apiVersion: '2025-10' });
});
