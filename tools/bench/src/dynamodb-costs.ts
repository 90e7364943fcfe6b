// What events and idle time cost on DynamoDB: the three services at their defaults, on the stand-in behind a proxy that
// counts units. It prints the table of docs/operating/dynamodb.md.
//   node tools/bench/src/dynamodb-costs.ts [--quick | --publish]
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { DynamoDBClient, GetItemCommand } from '@aws-sdk/client-dynamodb';
import { countReadUnits, type Server, startFaultProxy, startServices } from '@tidemark/tools-services';
import { makeTables } from './fold/make-tables.ts';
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

/** USD for a million, on demand in us-east-1. */
const PRICES: Cost = { write: 0.625, read: 0.125, polls: 0.2 };
const KINDS = ['write', 'read', 'polls'] as const;
const TABLE = { revision: 1, totals: withRollups(readmeTotal('time', 'amount')) };
const IDLE_MS = process.argv.includes('--quick') ? 10_000 : 60_000;
const STEADY = { rate: 100, leadEvents: 400, events: process.argv.includes('--quick') ? 1000 : 3000 };
const LATE_MS_MAX = 1500;
const HOUR_MS = 3_600_000;

const publishMode = readPublishMode('dynamodb-costs');
const rows: Rows = {};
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
  const ingest = await start('ingest', 'INGEST_ADDR');
  await start('relay', 'RELAY_ADDR');
  const fold = await start('fold-worker', 'FOLD_ADDR');
  await post(ingest, 1, 10, 300);
  // The first census and sweep are not idle time.
  await sleep(10_000);
  const idle = await measure(IDLE_MS / HOUR_MS, () => sleep(IDLE_MS));
  console.log('| Work | Write units | Read units | Stream reads | USD |\n| --- | ---: | ---: | ---: | --- |');
  for (const [name, batches, events, bytes] of [
    ['an event of 300 bytes, 500 at a time', 2, 500, 300],
    ['an event of 300 bytes, sent singly', 30, 1, 300],
    ['an event of 2 KB, 500 at a time', 1, 500, 2000],
  ] as const)
    reportRow(
      name,
      await measure(batches * events, () => post(ingest, batches, events, bytes), idle),
      1e6,
      'a million',
    );
  const repeat = async () => assert.equal((await send(ingest, sent - 500, 500, 2000)).duplicates, 500);
  reportRow('a duplicate', await measure(500, repeat, idle), 1e6, 'a million');
  reportRow(
    `an event of 300 bytes, singly at ${STEADY.rate} a second`,
    await measureSteady(ingest, idle),
    1e6,
    'a million',
  );
  reportRow('an idle hour', idle, 730, 'a month');
  for (const total of Object.keys(TABLE.totals)) await verify(fold, total);
} finally {
  await Promise.all(servers.map((server) => server.stop()));
  direct.destroy();
  await proxy.close();
  await stop();
  rmSync(folder, { recursive: true });
}
if (publishMode !== null) publish(publishMode, { 'dynamodb-costs': { rows } });

async function start(app: string, address: string): Promise<string> {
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
  }));
  servers.push(server);
  return server.endpoint;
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
      requests.push(send(ingest, sent++, 1, 300).then(({ succeeded }) => succeeded, String));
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

/** Sends each batch when the one before is folded. */
async function post(ingest: string, batches: number, events: number, bytes: number): Promise<void> {
  for (let batch = 0; batch < batches; batch++) {
    assert.equal((await send(ingest, sent, events, bytes)).succeeded, events);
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

async function send(ingest: string, first: number, length: number, bytes: number) {
  const text = 'x'.repeat(bytes - 90);
  const events = Array.from({ length }, (_, nth) => ({
    event_id: `e${first + nth}`,
    customer: `c${(first + nth) % 10}`,
    time: '2026-03-17T12:00:00Z',
    amount: 1,
    text,
  }));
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
  const { documents } = await getJson<{ documents: { fields: { body: { count: number } } }[] }>(
    `${fold}/v1/streams/0.calls/documents/${total}`,
  );
  assert.equal(
    documents.reduce((sum, { fields }) => sum + fields.body.count, 0),
    sent,
  );
  console.log(`\nthe total ${total} counts all ${sent} events`);
}
