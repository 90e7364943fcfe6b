/** The embedded stores run in ingest's process, so its CPU is the limit. */
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { buildServices } from '../testing/service-process.ts';
import { REFUSED, Senders } from './senders.ts';
import { TABLE, TENANTS, buildUnderTest } from './tenants.ts';

const TEN = TENANTS.slice(0, 10);

beforeAll(buildServices, 60_000);

async function deployIngest(): Promise<Deployment> {
  const site = new Deployment(null, await buildUnderTest());
  for (const tenant of TEN) site.saveTable('calls', TABLE, tenant);
  site.set({ TIDEMARK_DATA: site.path('data'), TIDEMARK_TABLES_DIR: site.path('tables') });
  const { url } = await site.addReplica('ingest');
  site.set({ INGEST_ADDR: new URL(url).host });
  return site;
}

test('OPS-4: in a peak of batches that exceeds its CPU, ingest refuses posts, and lets no sender time out', async () => {
  await using site = await deployIngest();
  using senders = new Senders(site, TEN, 1000);
  const capacity = await senders.measureCapacity();
  const atPeak = await senders.sendAtRate(3 * capacity);
  const afterPeak = await senders.sendAtRate(capacity / 2);
  process.stderr.write(`accepted events a second: ${JSON.stringify({ capacity, atPeak, afterPeak })}\n`);

  expect(senders.failures).toContain(REFUSED);
  const withoutDelay = [...senders.failures].map((failure) => failure.replace(/\d+$/, '1'));
  expect(new Set(withoutDelay)).toEqual(new Set([REFUSED]));
}, 600_000);

test('OPS-4: ingest refuses nothing of 500 batches at once, each on a new connection', async () => {
  await using site = await deployIngest();
  using senders = new Senders(site, TEN, 300);
  for (let nth = 0; nth < 500; nth++) void senders.send();
  await untilPasses(async () => expect(senders.accepted).toBe(senders.sent.length));
  expect([...senders.failures]).toEqual([]);
}, 600_000);
