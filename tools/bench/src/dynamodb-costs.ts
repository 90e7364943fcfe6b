// What events and idle time cost on DynamoDB: the three services at their defaults, on the stand-in behind a proxy that
// counts units. It prints the tables of docs/operating/dynamodb.md.
//   node tools/bench/src/dynamodb-costs.ts [--quick | --publish]
//
// These costs are calculated, and explain a count that changes:
//   a new event id                    2 writes
//   /readyz of ingest                 1 write
//   ingest's check of a busy queue    1 write every 15 s; 4 if NATS_URL lists three servers
//   the relay's check for a restore   a DescribeTable and about 4 reads every 10 s
//   an idle webhook                   1 read every 10 s on each relay, and 1 for each scrape of metrics;
//                                     with one relay, 2 reads every 10 s are counted
//   a stream on which readers wait    1 read a second on each relay with NATS, or 10 without
//   folding a page of ops             1 write for each changed document, and 1 for the watermark
//   a turn of a stream                1 read, which looks for an erasure
//   reading a document                2 strongly consistent reads
//   a busy shard                      5 or more reads of Streams and up to 1 write a second
//   the leases of shards              1 read a second on each worker, for every 50 leases
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { DynamoDBClient, GetItemCommand } from '@aws-sdk/client-dynamodb';
import { countReadUnits, type Server, startFaultProxy, startServices } from '@tidemark/tools-services';
import { makeTables } from './fold/make-tables.ts';
import { readStorage, storageRows } from './measure/dynamodb-storage.ts';
import { publish, readPublishMode, type Rows } from './measure/publish.ts';
import { readmeTotal, withRollups } from './measure/readme-total.ts';
import { getJson, nodeServer } from './peers/processes.ts';
import { thisBuild } from './whole-path/systems.ts';

interface Cost {
  readonly write: number;
  readonly read: number;
  /** Calls of GetRecords, which DynamoDB Streams bills. */
  readonly polls: number;
}

interface Shape {
  /** The size of an event as JSON. */
  readonly bytes: number;
  /** The events go to this many customers in turn. */
  readonly customers: number;
}

interface Groups {
  readonly documents: readonly { fields: { body: { count: number } } }[];
  readonly next: string | null;
}

/** USD for a million, on demand in us-east-1, as of October 2026. */
const PRICES: Cost = { write: 0.625, read: 0.125, polls: 0.2 };
const KINDS = ['write', 'read', 'polls'] as const;
const TABLE = { revision: 1, totals: withRollups(readmeTotal('time', 'amount')) };
const SMALL: Shape = { bytes: 300, customers: 10 };
const LARGE: Shape = { bytes: 2000, customers: 10 };
const MANY: Shape = { bytes: 300, customers: 1000 };
const IDLE_MS = process.argv.includes('--quick') ? 10_000 : 60_000;
const IDLE_WEBHOOKS = 100;
const STEADY = { rate: 100, leadEvents: 400, events: process.argv.includes('--quick') ? 1000 : 3000 };
const LATE_MS_MAX = 1500;
const HOUR_MS = 3_600_000;

const publishMode = readPublishMode('dynamodb-costs');
const rows: Rows = {};
let storage: Rows;
const build = await thisBuild();
// The tables have their default names, under which a developer's emulator may hold data.
const { dynamodb, stop } = await startServices({ dynamodb: true, env: { ...process.env, DYNAMODB_ENDPOINT: '' } });
if (dynamodb.kind === 'absent') throw new Error(dynamodb.reason);
const proxy = await startFaultProxy(dynamodb.endpoint);
const credentials = { accessKeyId: 'bench', secretAccessKey: 'bench' };
const direct = new DynamoDBClient({ endpoint: dynamodb.endpoint, region: 'us-east-1', credentials });
const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-bench-'));
const servers: Server[] = [];
let readUnits = 0;
let sent = 0;
proxy.add(countReadUnits((units) => (readUnits += units)));

try {
  await makeTables(dynamodb.endpoint);
  mkdirSync(path.join(folder, 'tables/0/tables'), { recursive: true });
  writeFileSync(path.join(folder, 'tables/0/tables/calls.json'), JSON.stringify(TABLE));
  const { endpoint: ingest } = await start('ingest', 'INGEST_ADDR');
  const relay = await start('relay', 'RELAY_ADDR');
  const { endpoint: fold } = await start('fold-worker', 'FOLD_ADDR');
  await post(ingest, 1, 10, SMALL);
  // The first census and sweep are not idle time.
  await sleep(10_000);
  const idle = await measure(IDLE_MS / HOUR_MS, () => sleep(IDLE_MS));
  console.log('| Work | Write units | Read units | Stream reads | USD |\n| --- | ---: | ---: | ---: | --- |');
  const reportPosts = async (name: string, batches: number, events: number, shape: Shape): Promise<void> => {
    const cost = await measure(batches * events, () => post(ingest, batches, events, shape), idle);
    reportRow(name, cost, 1e6, 'a million');
  };
  const [storedBefore, sentBefore] = [await readStorage(direct), sent];
  await reportPosts('an event of 300 bytes, 500 at a time', 2, 500, SMALL);
  storage = storageRows(storedBefore, await readStorage(direct), sent - sentBefore);
  await reportPosts('the same, of 1,000 customers', 2, 500, MANY);
  await reportPosts('an event of 300 bytes, sent singly', 30, 1, SMALL);
  await reportPosts('an event of 2 KB, 500 at a time', 1, 500, LARGE);
  const repeat = async () => assert.equal((await send(ingest, sent - 500, 500, LARGE)).duplicates, 500);
  reportRow('a duplicate', await measure(500, repeat, idle), 1e6, 'a million');
  reportRow(
    `an event of 300 bytes, singly at ${STEADY.rate} a second`,
    await measureSteady(ingest, idle),
    1e6,
    'a million',
  );
  reportRow('an idle hour', idle, 730, 'a month');
  reportRow('an hour of an idle webhook', await measureWebhook(relay, idle), 730, 'a month');
  console.log('\n| Stored for an event | Billed bytes | USD a month for a million |\n| --- | ---: | ---: |');
  for (const [name, { bytes, usd }] of Object.entries(storage))
    console.log(`| ${name} | ${Number(bytes).toFixed(0)} | ${Number(usd).toFixed(2)} |`);
  for (const total of Object.keys(TABLE.totals)) await verify(fold, total);
} finally {
  await Promise.all(servers.map((server) => server.stop()));
  direct.destroy();
  await proxy.close();
  await stop();
  rmSync(folder, { recursive: true });
}
if (publishMode !== null) publish(publishMode, { 'dynamodb-costs': { rows }, 'dynamodb-storage': { rows: storage } });

async function start(app: string, address: string, settings: Record<string, string> = {}): Promise<Server> {
  const server = await nodeServer(path.join(build.folder, 'dist/apps', app, 'main.js'), (port) => ({
    RELAY_STORE: 'dynamodb',
    FOLD_OP_STORE: 'dynamodb',
    FOLD_VIEWS: 'dynamodb',
    INGEST_DEDUPE: 'dynamodb',
    // A retry after a slow response of the stand-in would be counted.
    INGEST_DEDUPE_TIMEOUT_MS: '2000',
    DYNAMODB_ENDPOINT: proxy.endpoint,
    AWS_EC2_METADATA_DISABLED: 'true',
    TIDEMARK_DATA: path.join(folder, 'data'),
    TIDEMARK_TABLES_DIR: path.join(folder, 'tables'),
    [address]: `127.0.0.1:${port}`,
    ...settings,
  }));
  servers.push(server);
  return server;
}

/** The cost of the work divided by `count`, without what the same time costs when idle. */
async function measure(count: number, work: () => Promise<void>, idleHour?: Cost): Promise<Cost> {
  proxy.traffic();
  readUnits = 0;
  const beganAtMs = performance.now();
  await work();
  const hours = (performance.now() - beganAtMs) / HOUR_MS;
  const { requests, writeUnits } = proxy.traffic();
  const write = Object.values(writeUnits).reduce((sum, units) => sum + units, 0);
  const cost = { write, read: readUnits, polls: requests['GetRecords'] ?? 0 };
  for (const kind of KINDS) cost[kind] = Math.max(0, cost[kind] - hours * (idleHour?.[kind] ?? 0)) / count;
  return cost;
}

/** Sends single events at even intervals, without waiting for the responses. */
async function measureSteady(ingest: string, idleHour: Cost): Promise<Cost> {
  const requests: Promise<unknown>[] = [];
  const beganAtMs = performance.now();
  const flow = async (events: number): Promise<void> => {
    for (let nth = 0; nth < events; nth++) {
      await sleep(Math.max(0, beganAtMs + (1000 * requests.length) / STEADY.rate - performance.now()));
      requests.push(send(ingest, sent++, 1, SMALL).then(({ succeeded }) => succeeded, String));
    }
  };
  await flow(STEADY.leadEvents);
  const cost = await measure(STEADY.events, () => flow(STEADY.events), idleHour);
  const endedAtMs = performance.now();
  for (const succeeded of await Promise.all(requests)) assert.equal(succeeded, 1);
  await untilFolded();
  const lateMs = Math.round(performance.now() - endedAtMs);
  if (lateMs > LATE_MS_MAX) {
    console.error(`The services were ${lateMs} ms behind, so the next row is too low.`);
    if (publishMode === 'publish') throw new Error('Nothing was published. Run it again on an idle machine.');
  }
  return cost;
}

/** Replaces the relay by one with webhooks on streams that have no ops. Nothing scrapes its metrics. */
async function measureWebhook(relay: Server, idleHour: Cost): Promise<Cost> {
  await using receiver = createServer((_, response) => response.end()).listen(0, '127.0.0.1');
  await once(receiver, 'listening');
  const url = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}`;
  const webhook = { name: 'idle', url, secret_file: 'secret', from: 0 };
  const webhooks = Array.from({ length: IDLE_WEBHOOKS }, (_, nth) => ({ ...webhook, stream: `quiet-${nth}` }));
  const file = path.join(folder, 'webhooks.json');
  writeFileSync(path.join(folder, 'secret'), `whsec_${Buffer.alloc(32, 1).toString('base64')}\n`);
  writeFileSync(file, JSON.stringify({ webhooks }));
  await relay.stop();
  servers.splice(servers.indexOf(relay), 1);
  await start('relay', 'RELAY_ADDR', { RELAY_WEBHOOKS_FILE: file });
  // Creating and claiming the webhooks is not idle time.
  await sleep(20_000);
  return measure((IDLE_WEBHOOKS * IDLE_MS) / HOUR_MS, () => sleep(IDLE_MS), idleHour);
}

/** Sends each batch when the one before is folded. */
async function post(ingest: string, batches: number, events: number, shape: Shape): Promise<void> {
  for (let batch = 0; batch < batches; batch++) {
    assert.equal((await send(ingest, sent, events, shape)).succeeded, events);
    sent += events;
    await untilFolded();
  }
}

async function untilFolded(): Promise<void> {
  // A read through the services would be counted.
  const mark = { TableName: 'tidemark_views', Key: { stream_id: { S: '0.calls' }, sk: { S: '.mark' } } };
  const folded = async () => (await direct.send(new GetItemCommand(mark))).Item?.['shown']?.M?.['folded_through']?.N;
  const signal = AbortSignal.timeout(120_000);
  while ((await folded()) !== `${sent}`) await sleep(50, undefined, { signal });
}

async function send(ingest: string, first: number, length: number, { bytes, customers }: Shape) {
  const events = Array.from({ length }, (_, nth) => {
    const event = {
      // As long as a UUID, because ids are stored several times.
      event_id: `${first + nth}`.padStart(36, 'e'),
      customer: `c${(first + nth) % customers}`,
      time: '2026-03-17T12:00:00Z',
      amount: 1,
      text: '',
    };
    return { ...event, text: 'x'.repeat(bytes - JSON.stringify(event).length) };
  });
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${ingest}/v1/ingest?table=calls`, {
    method: 'POST',
    headers,
    body: JSON.stringify(events),
  });
  if (!response.ok) throw new Error(`ingest: ${response.status} ${await response.text()}`);
  return (await response.json()) as { succeeded: number; duplicates: number };
}

function reportRow(name: string, cost: Cost, times: number, per: string): void {
  const usd = KINDS.reduce((sum, kind) => sum + (times * cost[kind] * PRICES[kind]) / 1e6, 0);
  rows[name] = { ...cost, usd, per };
  const cells = KINDS.map((kind) => cost[kind].toLocaleString('en', { maximumFractionDigits: 1 }));
  console.log(`| ${name} | ${cells.join(' | ')} | ${usd.toFixed(2)} ${per} |`);
}

async function verify(fold: string, total: string): Promise<void> {
  let counted = 0;
  for (let after: string | null = ''; after !== null;) {
    const query = after === '' ? '' : `?after=${encodeURIComponent(after)}`;
    const page: Groups = await getJson(`${fold}/v1/streams/0.calls/documents/${total}${query}`);
    for (const { fields } of page.documents) counted += fields.body.count;
    after = page.next;
  }
  assert.equal(counted, sent);
  console.log(`\nthe total ${total} counts all ${sent} events`);
}
