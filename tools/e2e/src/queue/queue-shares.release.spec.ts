/** The cases of queue-shares.all.spec.ts with more relays, on the other brokers, and with processes of two releases. */
import { randomBytes } from 'node:crypto';
import type { Broker } from '@tidemark/broker';
import { connectEmbeddedBroker } from '@tidemark/broker/embedded';
import { connectJetStreamBroker } from '@tidemark/broker/jetstream';
import { until } from '@tidemark/kernel/testing';
import { LAST_RELEASE } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import { connect } from 'nats';
import { closedAfterTest, newDatabase, newFolder, postgresPlace } from '../testing/lifetime-places.ts';
import { buildRelease, current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';
import { start } from '../upgrade/start-build.ts';
import { publish, world } from './queue-order.ts';
import { Flow, Relays, expectEvenShares, holdersOf, postgresBroker, tenantsOf } from './queue-shares.ts';

const CASE_MS = 180_000;
const EVEN = 'BRK-8: two and four relays divide the queues evenly and in order';
const postgresTest = serverTests('postgres');
const natsTest = serverTests('nats');

const newPrefix = (): string => `t${randomBytes(6).toString('hex')}`;
const natsBroker = async (servers: string, prefix: string): Promise<Broker> =>
  closedAfterTest(await connectJetStreamBroker({ ...world, servers, prefix }));

postgresTest(
  `${EVEN}: Postgres`,
  async ({ endpoint }) => {
    const { url } = await postgresPlace(endpoint);
    await expectEvenShares(() => postgresBroker(url), [2, 4]);
  },
  CASE_MS,
);

natsTest(
  `${EVEN}: NATS`,
  async ({ endpoint }) => {
    const prefix = newPrefix();
    await expectEvenShares(() => natsBroker(endpoint, prefix), [1, 2, 4]);
  },
  CASE_MS,
);

test(
  `${EVEN}: embedded`,
  async () => {
    const folder = newFolder();
    await expectEvenShares(async () => closedAfterTest(await connectEmbeddedBroker({ ...world, folder })), [2, 4]);
  },
  CASE_MS,
);

natsTest(
  'BRK-7: on NATS a round asks for a few of the idle queues, and finds an event that nobody has told of',
  async ({ endpoint: servers }) => {
    const [prefix, relays, tenants] = [newPrefix(), new Relays(), tenantsOf(48)];
    const [ingest, broker] = [await natsBroker(servers, prefix), await natsBroker(servers, prefix)];
    await Promise.all(tenants.map((tenant) => ingest.openQueue(tenant, 1_000_000n)));
    const rounds = jest.spyOn(broker, 'heldLeases');
    relays.start('relay', broker);
    await publish(ingest, 'told', 't7');
    await until(() => relays.work.get('relay') === 1);
    await until(async () => (await holdersOf(ingest)).length === 0);

    const nats = closedAfterTest(await connect({ servers }));
    const asked: string[] = [];
    nats.subscribe('$JS.API.CONSUMER.>', { callback: (_error, { subject }) => void asked.push(subject) });
    rounds.mockClear();
    await until(() => rounds.mock.calls.length >= 4);
    const own = asked.filter((subject) => subject.includes(prefix));
    expect(own.filter((subject) => !subject.includes('.INFO.'))).toEqual([]);
    expect(own.length).toBeGreaterThan(0);
    expect(own.length).toBeLessThanOrEqual(16 * (rounds.mock.calls.length + 1));

    const stored = await (await nats.jetstreamManager()).streams.getMessage(`${prefix}_INGEST_t7`, { seq: 1 });
    await nats.jetstream().publish(`${prefix}.ingest.t40.t`, stored.data);
    await until(() => relays.work.get('relay') === 2);
    expect(await relays.idsIn('t40.t')).toEqual(['told']);
  },
  CASE_MS,
);

postgresTest(
  'BRK-8: queues keep their order while they pass between relays of both releases, of which one is killed',
  async ({ endpoint }) => {
    const [released] = await Promise.all([buildRelease(LAST_RELEASE), buildServices()]);
    const DATABASE_URL = await newDatabase(endpoint);
    const settings = () => ({ TIDEMARK_DATA: newFolder(), TIDEMARK_STORE: 'postgres', DATABASE_URL });
    const [broker, tenants] = [await postgresBroker(DATABASE_URL), tenantsOf(4)];
    for (const tenant of tenants) await broker.openQueue(tenant, 10_000_000n);
    const flow = new Flow(broker, tenants);
    const untilHeldBy = (relays: number) =>
      flow.until(async () => {
        const holders = await holdersOf(broker);
        return holders.length === tenants.length && new Set(holders).size === relays;
      });
    const during = async <T>(work: Promise<T>): Promise<T> => {
      let isOver = false;
      const ended = work.finally(() => (isOver = true));
      return (await Promise.all([ended, flow.until(() => isOver)]))[0];
    };
    const first = await start(current, 'relay', settings());
    await untilHeldBy(1);
    const second = await during(start(current, 'relay', settings()));
    await untilHeldBy(2);
    const old = await during(start(released, 'relay', settings()));
    first.service.kill('SIGKILL');
    await during(second.service.stop());
    await untilHeldBy(1);
    const last = await during(start(current, 'relay', settings()));
    await during(old.service.stop());
    await untilHeldBy(1);
    expect(await last.ask('/v1/intake?wait=55')).toBe('{"pending":0}');
    for (const tenant of tenants) {
      const page = JSON.parse(await last.ask(`/streams/${tenant}.t/ops?limit=10000`)) as {
        ops: { target_id: string }[];
      };
      expect(page.ops.map((op) => op.target_id)).toEqual(flow.ids);
    }
  },
  CASE_MS,
);
