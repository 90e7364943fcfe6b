// Proxies keep the capacity so small that a small machine can exceed it, and its own speed hardly matters.
//
// On DynamoDB and NATS the peak of peak.release.spec.ts runs three times: with slow ids, with slow ids and batches, and
// with one tenant's slow queue, beside tenants that must not be refused. Further tests allow no refusal in a burst, an
// import, a pause of all queues, or a pause of DynamoDB or Postgres.
import { setTimeout as after } from 'node:timers/promises';
import { type FaultProxy, delay, startFaultProxy } from '@tidemark/tools-services';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { createStore, settingsOf } from '../testing/stores.ts';
import { REFUSED, Senders, compareEvents } from './senders.ts';
import { SlowQueues } from './slow-queues.ts';
import { TABLE, TENANTS, buildUnderTest } from './tenants.ts';

const TEN = TENANTS.slice(0, 10);
const SLOW_TENANT = 'slow';

let servers: Servers;
let ids: FaultProxy;
let queues: SlowQueues;

beforeAll(buildServices);
beforeEach(async () => {
  servers = await startServers();
  ids = await startFaultProxy(servers.emulator);
  queues = await SlowQueues.before(servers.nats);
}, 180_000);
afterEach(async () => {
  queues.close();
  await ids.close().finally(servers.stop);
});

/** Only ingest runs, behind the proxies. */
async function deployIngest(claimsAtOnce: number, settings: NodeJS.ProcessEnv = {}): Promise<Deployment> {
  const site = new Deployment(servers, await buildUnderTest());
  for (const tenant of [...TEN, SLOW_TENANT]) site.saveTable('calls', TABLE, tenant);
  site.set({
    ...settingsOf('dynamodb', servers),
    TIDEMARK_DATA: site.path('data'),
    TIDEMARK_TABLES_DIR: site.path('tables'),
    // As in the chart, a short outage of a store leaves the replica ready.
    TIDEMARK_STORE_GRACE_SECS: '60',
    INGEST_QUEUE_BYTES: String(2 ** 24),
    INGEST_DEDUPE_CONCURRENCY: String(claimsAtOnce),
  });
  await createStore(site, 'dynamodb');
  const { url } = await site.addReplica('ingest', {
    DYNAMODB_ENDPOINT: ids.endpoint,
    NATS_URL: queues.url,
    ...settings,
  });
  site.set({ INGEST_ADDR: new URL(url).host });
  return site;
}

async function overloadWarnings(site: Deployment): Promise<string[]> {
  const { warnings = [] } = await site.get<{ warnings?: string[] }>('ingest', '/readyz');
  return warnings.filter((warning) => warning.startsWith('posts get a 503'));
}

async function expectAllStored(site: Deployment, ...all: Senders[]): Promise<void> {
  ids.clear();
  queues.msPerEvent.clear();
  for (const senders of all) await untilPasses(async () => expect(senders.accepted).toBe(senders.sent.length));
  await site.start(['relay', 'fold-worker']);
  for (const senders of all) await compareEvents(site, senders);
}

test.each([
  { limit: 'slow ids', claimsAtOnce: 2, tenants: TEN, eventsPerPost: 1 },
  { limit: 'slow ids and batches', claimsAtOnce: 8, tenants: TEN, eventsPerPost: 8 },
  { limit: 'a slow queue', claimsAtOnce: 64, tenants: [SLOW_TENANT], eventsPerPost: 1 },
])(
  'OPS-4: with $limit, ingest gets through a peak, with each event once in its log and its total',
  async ({ limit, claimsAtOnce, tenants, eventsPerPost }) => {
    await using site = await deployIngest(claimsAtOnce);
    using senders = new Senders(site, tenants, eventsPerPost);
    using bystanders = new Senders(site, TEN);
    const isQueueSlow = tenants.includes(SLOW_TENANT);
    if (isQueueSlow) queues.msPerEvent.set(SLOW_TENANT, 125);
    else ids.add(delay(100));

    const capacity = await senders.measureCapacity();
    expect(await overloadWarnings(site)).toEqual([]);
    const [atPeak] = await Promise.all([senders.sendAtRate(3 * capacity), isQueueSlow && bystanders.sendAtRate(5)]);
    const afterPeak = await senders.sendAtRate(capacity / 2);
    const figures = { limit, capacity, atPeak, afterPeak, failures: [...senders.failures] };
    process.stderr.write(`accepted events a second: ${JSON.stringify(figures)}\n`);
    expect(Math.min(atPeak, afterPeak)).toBeGreaterThan(0.75 * capacity);
    expect([...senders.failures]).toEqual([REFUSED]);
    expect([...bystanders.failures]).toEqual([]);
    expect(await overloadWarnings(site)).toEqual([expect.stringContaining('raise INGEST_DEDUPE_CONCURRENCY')]);
    await expectAllStored(site, senders, bystanders);
  },
  600_000,
);

test('OPS-4: ingest refuses nothing of a burst at its start, an import beside single events, or an election', async () => {
  await using site = await deployIngest(64);
  using senders = new Senders(site, TEN);
  await Promise.all(Array.from({ length: 500 }, () => senders.send()));
  await Promise.all([senders.send(SLOW_TENANT, 800), senders.sendAtRate(10, 3)]);

  for (const tenant of TEN) queues.pause(tenant, 7000);
  await senders.sendAtRate(20, 10);

  await expectAllStored(site, senders);
  expect([...senders.failures]).toEqual([]);
  expect(await overloadWarnings(site)).toEqual([]);
}, 600_000);

test('OPS-4: an import gets no single event refused, even if these need most of the capacity', async () => {
  await using site = await deployIngest(16);
  using senders = new Senders(site, TEN);
  using importer = new Senders(site, [SLOW_TENANT], 3000, 600_000);
  ids.add(delay(100));
  const capacity = await senders.measureCapacity(48);
  void importer.send();
  const rate = await senders.sendAtRate(0.75 * capacity, 50);
  process.stderr.write(`single events a second: ${JSON.stringify({ capacity, rate })}\n`);
  expect([...senders.failures, ...importer.failures]).toEqual([]);
  await expectAllStored(site, senders, importer);
}, 600_000);

test('OPS-4: with its default timeouts, ingest refuses nothing while DynamoDB pauses for three seconds', async () => {
  await using site = await deployIngest(64, { INGEST_DEDUPE_TIMEOUT_MS: undefined });
  using senders = new Senders(site, TEN);
  await senders.sendAtRate(10, 2);
  const pause = after(3000);
  ids.add((call, forward) => pause.then(() => forward(call)));
  await senders.sendAtRate(10, 6);

  await expectAllStored(site, senders);
  expect([...senders.failures]).toEqual([]);
}, 600_000);
