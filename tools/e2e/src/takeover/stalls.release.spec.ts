// Two replicas of each service run under traffic. First single requests are held back past a takeover or an erasure.
// Then each host in turn is suspended, or loses a store, for longer than the lease of a queue. Everything is checked at
// the end, when the late requests have long arrived.
import { until } from '@tidemark/kernel/testing';
import { untilReady } from '../testing/deployment.ts';
import { buildServices } from '../testing/service-process.ts';
import { heal, LATE_REQUESTS, opsOf, type Sent, type Stack } from './late-requests.ts';
import { type Host, ReplicatedSite } from './replicated-site.ts';
import { passRound, stopAndVerify } from './takeover.ts';
import { Traffic } from './traffic.ts';

const STALL_MS = 7000;
const TABLE = { revision: 1, ordered: true, totals: { notes: { by: ['note'] } } };

jest.setTimeout(340_000);
beforeAll(buildServices);

test.concurrent.each([
  { store: 'postgres', log: 'Postgres', broker: 'Postgres' },
  { store: 'dynamodb', log: 'DynamoDB', broker: 'NATS' },
] as const)(
  'BRK-5, ERA-1, ERA-2, RLY-20: order and erasures hold through stalls on $log',
  async ({ store, ...links }) => {
    await using site = await ReplicatedSite.create();
    await site.prepare({ log: store, hasSingleNats: true });
    for (const table of Object.keys(LATE_REQUESTS)) site.saveTable(table, TABLE);
    const hosts = [await site.addHost(), await site.addHost()] as const;
    using traffic = new Traffic(site);
    for (const host of hosts) traffic.use(host);
    await passRound(traffic, site);
    const stack: Stack = { site, ...links };
    const recover = async (): Promise<void> => {
      await Promise.all(hosts.flatMap((host) => Object.values(host).map(untilReady)));
      await passRound(traffic, site);
    };

    const expected: Record<string, Sent[]> = {};
    for (const [table, run] of Object.entries(LATE_REQUESTS)) {
      expected[table] = await run(stack, table);
      await recover();
    }
    for (const lost of new Set([null, links.log, links.broker])) {
      for (const host of hosts) {
        await stall(host, lost, traffic);
        await recover();
      }
    }

    await stopAndVerify(traffic, site);
    for (const [table, sent] of Object.entries(expected)) {
      const ops = await opsOf(hosts[0], table);
      const events = ops.filter(({ domain }) => domain === 'event').map(({ value }) => JSON.parse(value!));
      const losers = ops.filter(({ lamport }, at) => lamport <= (ops[at - 1]?.lamport ?? 0n));
      expect({ table, events, losers }).toEqual({ table, events: sent, losers: [] });
    }
    expect(await (await fetch(`${hosts[0].relay.url}/v1/dead-letters/0`)).json()).toMatchObject({ dead_letters: [] });
    await site.tidemark('log', 'verify', '--views');
  },
);

/** Cuts the host's links to a store, or suspends its services if that is null. */
async function stall(host: Host, lost: Stack['log' | 'broker'] | null, { batches }: Traffic): Promise<void> {
  const replicas = Object.values(host);
  for (const { process, proxies } of replicas) {
    if (lost === null) process.kill('SIGSTOP');
    else proxies[lost][0]!.cut();
  }
  const endsAtMs = performance.now() + STALL_MS;
  await until(() => batches.some(({ sentAtMs }) => sentAtMs >= endsAtMs), 100);
  for (const replica of replicas) {
    replica.process.kill('SIGCONT');
    heal(replica);
  }
}
