import { until } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { postgresPlace } from '../testing/lifetime-places.ts';
import { publish } from './queue-order.ts';
import { Relays, expectEvenShares, holdersOf, postgresBroker, tenantsOf } from './queue-shares.ts';

const CASE_MS = 120_000;
const postgresTest = serverTests('postgres');

postgresTest(
  'BRK-7: on Postgres a round of a relay is two statements and the renewal of its seat, however many tenants are idle',
  async ({ endpoint }) => {
    const { url } = await postgresPlace(endpoint);
    const [ingest, broker, relays] = [await postgresBroker(url), await postgresBroker(url), new Relays()];
    const tenants = tenantsOf(100);
    await Promise.all(tenants.map((tenant) => ingest.openQueue(tenant, 1_000_000n)));
    const rounds = jest.spyOn(broker, 'heldLeases');
    const intake = relays.start('relay', broker);
    await Promise.all(tenants.slice(0, 20).map((tenant) => publish(ingest, 'e', tenant)));
    await until(() => relays.work.get('relay') === 20);
    await until(async () => (await holdersOf(ingest)).length === 0);
    const statements = jest.spyOn(broker.pool, 'acquire');
    rounds.mockClear();
    await until(() => rounds.mock.calls.length >= 3);
    // One more for a pass of removal, and one for a round that has begun.
    expect(statements.mock.calls.length).toBeLessThanOrEqual(3 * rounds.mock.calls.length + 2);

    const gauges = jest.spyOn(ingest.pool, 'acquire');
    const measuring = ingest.statsOf(tenants);
    expect(gauges).toHaveBeenCalledTimes(1);
    expect([(await measuring).size, await intake.pending()]).toEqual([100, 0n]);
    expect(gauges.mock.calls.length).toBeLessThanOrEqual(2);
  },
  CASE_MS,
);

postgresTest(
  'BRK-8: a second relay on Postgres gets half of the busy queues, which keep their order',
  async ({ endpoint }) => {
    const { url } = await postgresPlace(endpoint);
    await expectEvenShares(() => postgresBroker(url), [1, 2]);
  },
  CASE_MS,
);
