// A store is unreachable for all services, without a closed connection, and then returns. Each service has one replica
// with the default timeouts, so nothing takes over: the same processes must recover.
import { until } from '@tidemark/kernel/testing';
import { untilReady } from '../testing/deployment.ts';
import { eventually } from '../testing/eventually.ts';
import { SERVICES } from '../testing/fixture.ts';
import { buildServices } from '../testing/service-process.ts';
import { ReplicatedSite } from './replicated-site.ts';
import { passRound, stopAndVerify } from './takeover.ts';
import { Traffic } from './traffic.ts';

const OUTAGE_MS = 20_000;
const CLOSING_MS_MAX = 30_000;

jest.setTimeout(300_000);
beforeAll(buildServices);

/** The bounds are the default sizes of each service's pools, with its listeners. */
test.concurrent.each([
  { store: 'NATS', log: 'dynamodb', bounds: { relay: 1, ingest: 1, 'fold-worker': 0 } },
  { store: 'Postgres', log: 'postgres', bounds: { relay: 18, ingest: 4, 'fold-worker': 17 } },
  { store: 'DynamoDB', log: 'dynamodb', bounds: { relay: 200, ingest: 128, 'fold-worker': 428 } },
] as const)('a silent outage of $store changes no event, and leaks no connection', async ({ store, log, bounds }) => {
  await using site = await ReplicatedSite.create();
  await site.prepare({ log, hasSingleNats: true });
  const host = await site.addHost();
  using traffic = new Traffic(site);
  traffic.use(host);
  await passRound(traffic, site);

  const proxies = SERVICES.flatMap((service) => host[service].proxies[store]);
  for (const proxy of proxies) proxy.cut();
  const cutAtMs = performance.now();
  await until(() => traffic.batches.some(({ sentAtMs }) => sentAtMs >= cutAtMs + OUTAGE_MS), 100);
  const duringOutage = traffic.batches.filter(({ sentAtMs }) => sentAtMs > cutAtMs);
  expect(duringOutage.filter(({ reachedAtMs }) => reachedAtMs.accepted !== undefined)).toEqual([]);
  for (const proxy of proxies) proxy.heal();

  await Promise.all(Object.values(host).map(untilReady));
  await passRound(traffic, site);
  await stopAndVerify(traffic, site);
  const deadLetters = await fetch(`${host.relay.url}/v1/dead-letters/0`);
  expect(await deadLetters.json()).toMatchObject({ dead_letters: [] });

  for (const service of SERVICES) {
    const [proxy] = host[service].proxies[store];
    await eventually(async () => expect(proxy!.openConnections).toBeLessThanOrEqual(bounds[service]), CLOSING_MS_MAX);
    process.stderr.write(
      `${service} keeps ${proxy!.openConnections} of ${proxy!.connections} connections to ${store}\n`,
    );
  }
});
